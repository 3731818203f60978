"""The calls of 2.9's `fs load --submit`, `--progress` and `--stop`."""

from __future__ import annotations

from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument, NotFound
from pyalluxio.master.jobs.load import load_report
from pyalluxio.master.jobs.load.loads import LoadOptions, Loads
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.java import java_stream, load_request
from pyalluxio.wire.server.handlers import Call

LOAD = "load"
JSON = messages.JSON


class JobCalls:
    """Part of `FileSystemMasterClientService`."""

    _loads: Loads

    async def submit_job(self, request: Any, call: Call) -> Any:
        try:
            wanted = load_request.read(request.request_body)
        except java_stream.NotReadable as error:
            raise InvalidArgument(f"The request to submit a job cannot be read: {error}") from error
        options = wanted.options
        job_id = await self._loads.submit(
            call.user,
            paths.parse(wanted.path),
            LoadOptions(
                options.bandwidth if options.HasField("bandwidth") else None, options.verify, options.partialListing
            ),
            call.identity,
        )
        return messages.SubmitJobPResponse(jobId=job_id) if job_id else messages.SubmitJobPResponse()

    async def stop_job(self, request: Any, call: Call) -> Any:
        path = _path_of_load(request.jobDescription)
        return messages.StopJobPResponse(jobStopped=await self._loads.stop(call.user, path))

    async def get_job_progress(self, request: Any, call: Call) -> Any:
        found = await self._loads.progress(call.user, _path_of_load(request.jobDescription))
        options = request.options
        make = load_report.as_json if options.format == JSON else load_report.as_text
        report = make(found, is_verbose=options.verbose)
        return messages.GetJobProgressPResponse(progressReport=report, format=options.format)


def _path_of_load(description: Any) -> str:
    if description.type != LOAD:
        raise NotFound(f"There are no jobs of type {description.type!r}; the only type is {LOAD!r}.")
    return paths.parse(description.path)
