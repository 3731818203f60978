"""Gets the right to read an object that this worker owns, for a caller that names only its block.

That is the reader of a file which has been open for longer than its grant lasts, or a user who has guessed the id. The
leader cannot look such an id up. So the question also carries the path and the ACLs of the object, the leader judges
the user, and this worker adds the facts about the file.

Those ACLs count only while the row is valid. A void row may be left from a private folder that has been deleted or
renamed. Its reader is told that the id is unknown, and then asks the leader about the path.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from pyalluxio.errors import Status
from pyalluxio.ids import first_block_id
from pyalluxio.wire.gen.grant_pb2 import Answer, AuthorizeRequest, AuthorizeResponse, Question
from pyalluxio.worker.leases.renewals import Renewals


class OwnedGrants:
    """Completes the questions of `Rights` and their answers. `ask` sends a request to the leader."""

    def __init__(self, renewals: Renewals, ask: Callable[[AuthorizeRequest], Awaitable[AuthorizeResponse]]) -> None:
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._ask = ask

    async def authorize(self, request: AuthorizeRequest) -> AuthorizeResponse:
        for question in request.questions:
            path = self._catalog.path_of(first_block_id(question.id)) if question.kind == Question.READ else None
            if path is not None and (row := self._catalog.get(path)) is not None:
                question.ownedPath, question.ownedAcls = path, self._catalog.form_of(row).acls
        response = await self._ask(request)
        for question, answer in zip(request.questions, response.answers, strict=False):  # `Rights` checks their number
            if question.ownedPath and answer.HasField("grant") and not answer.grant.fileId:
                self._complete(question, answer, has_lease=await self._renewals.is_running())
        return response

    def _complete(self, question: Question, answer: Answer, *, has_lease: bool) -> None:
        catalog, path = self._catalog, question.ownedPath
        if has_lease and (row := catalog.get(path)) is not None and not catalog.is_void(path, row):
            form = catalog.form_of(row)
            answer.grant.MergeFrom(form.grant(path, row))
            if (answer.grant.fileId, form.acls) == (question.id, question.ownedAcls):
                return
        answer.CopyFrom(Answer(status=Status.NOT_FOUND, error=f"Inode {question.id} does not exist."))
