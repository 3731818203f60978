"""Gets the right to read an object that this worker owns, for a caller that names only its block.

That is the reader of a file which has been open for longer than its grant lasts, or a user who has guessed the id. The
leader cannot look such an id up. So the question also carries the path and the ACLs of the object, the leader judges
the user, and this worker adds the facts about the file.

Those ACLs count only while the row is valid. A void row may be left from a private folder that has been deleted or
renamed. So the leader is asked for its path, which gives the object an inode if it still exists, and that decides.
"""

from __future__ import annotations

from contextlib import suppress

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import first_block_id
from pyalluxio.wire.auth.grants import SERVICE
from pyalluxio.wire.gen.grant_pb2 import Answer, AuthorizeRequest, AuthorizeResponse, Question
from pyalluxio.wire.methods import method
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.masters.master_link import MasterLink


class OwnedGrants:
    """Completes the questions of `Rights` and their answers."""

    def __init__(self, renewals: Renewals, master: MasterLink) -> None:
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._master = master

    async def authorize(self, request: AuthorizeRequest) -> AuthorizeResponse:
        for question in request.questions:
            path = self._catalog.path_of(first_block_id(question.id)) if question.kind == Question.READ else None
            if path is not None and (row := self._catalog.get(path)) is not None:
                question.ownedPath, question.ownedAcls = path, self._catalog.form_of(row).acls
        response = await self._ask(request)
        again, pending = AuthorizeRequest(user=request.user), []
        for question, answer in zip(request.questions, response.answers, strict=False):  # `Rights` checks their number
            is_partial = question.ownedPath and answer.HasField("grant") and not answer.grant.fileId
            if is_partial and not (await self._renewals.is_running() and self._complete(question, answer)):
                with suppress(AlluxioError):
                    await self._master.blocks_at(question.ownedPath)
                again.questions.add(kind=question.kind, id=question.id)
                pending.append(answer)
        if pending:
            for answer, final in zip(pending, (await self._ask(again)).answers, strict=True):
                if final.HasField("grant"):
                    final.grant.expiresMs = answer.grant.expiresMs  # another leader would have another clock
                answer.CopyFrom(final)
        return response

    async def _ask(self, request: AuthorizeRequest) -> AuthorizeResponse:
        response: AuthorizeResponse = await self._master.call(method(SERVICE, "Authorize"), request)
        return response

    def _complete(self, question: Question, answer: Answer) -> bool:
        """Add the facts of a row to its grant; return False unless it is valid, and still as the leader has seen it."""
        catalog, path = self._catalog, question.ownedPath
        if (row := catalog.get(path)) is None or catalog.is_void(path, row):
            return False
        form = catalog.form_of(row)
        answer.grant.MergeFrom(form.grant(path, row))
        return (answer.grant.fileId, form.acls) == (question.id, question.ownedAcls)
