"""Who may create and revoke which tokens. A gap here lets a stolen or limited credential become a better one."""

from __future__ import annotations

import itertools

import pytest

from pyalluxio.errors import (
    AccessDenied,
    AlreadyExists,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
    Unauthenticated,
)
from pyalluxio.journal import codec
from pyalluxio.journal.entries import FeatureLevelEntry, TokenEntry
from pyalluxio.master.ops import credentials
from pyalluxio.master.ops.credentials import DEFAULT_LIFETIME_MS, TokenRequest, identity_of
from pyalluxio.master.state.backup import entries_of
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES, TOKENS
from pyalluxio.wire.auth.credentials import hash_of, id_of
from pyalluxio.wire.auth.sasl import CERTIFICATE, JWT, NODE, Identity
from tests.support.master.namespace import START_MS, Namespace

HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS
ROOT, ALICE, BOB = (
    Identity(user, user, CERTIFICATE, credential=serial, expires_ms=START_MS + 2 * HOUR_MS)
    for user, serial in (("root", "1"), ("alice", "A"), ("bob", "B"))
)
_NUMBERS = itertools.count()


@pytest.fixture
def state(namespace: Namespace) -> Namespace:
    namespace.emit(FeatureLevelEntry(Feature.EXTENSIONS.level))
    return namespace


def run(state: Namespace, operation, caller: Identity, *arguments):
    return state.run(operation, caller, *arguments, user=caller.user)


def create(state: Namespace, caller: Identity, **fields) -> TokenEntry:
    request = TokenRequest(**{"secret_hash": hash_of(str(next(_NUMBERS))), **fields})
    return run(state, credentials.create, caller, request, YEAR_MS)


def managed(state: Namespace, caller: Identity) -> set[str]:
    return {token.comment for token in state.ask(credentials.managed, caller, user=caller.user)}


def test_users_manage_their_own_tokens_and_superusers_all(state):
    hers, his = create(state, ALICE, comment="hers"), create(state, ROOT, user="bob", comment="his")
    assert (hers.expires_ms, his.user, his.creator) == (START_MS + DEFAULT_LIFETIME_MS, "bob", "root")
    assert [managed(state, caller) for caller in (ALICE, BOB, ROOT)] == [{"hers"}, {"his"}, {"hers", "his"}]
    with pytest.raises(AccessDenied):
        create(state, ALICE, user="root")
    with pytest.raises(NotFound):
        run(state, credentials.revoke, BOB, id_of(hers.secret_hash))
    assert run(state, credentials.revoke, ROOT, id_of(hers.secret_hash)) == [hers]


def test_a_token_passes_its_limits_and_its_end_on(state):
    limited = identity_of(create(state, ALICE, is_read_only=True, paths=("/data/",), lifetime_ms=HOUR_MS))
    child = create(state, limited)
    assert (child.is_read_only, child.paths, child.expires_ms) == (True, ("/data",), limited.expires_ms)
    assert create(state, limited, paths=("/data/a",)).paths == ("/data/a",)
    for path in ("/", "/database", "/data/../home"):
        with pytest.raises(AccessDenied, match="outside the paths"):
            create(state, limited, paths=(path,))
    with pytest.raises(InvalidArgument, match="your own token expires"):
        create(state, limited, lifetime_ms=HOUR_MS + 1)


def test_a_jwt_passes_its_groups_and_its_end_on(state):
    token = create(state, Identity("carol", "carol", JWT, ("team",), credential="corp", expires_ms=START_MS + 600))
    assert (token.groups, token.expires_ms) == (("team",), START_MS + 600)


def test_a_limited_token_manages_only_itself_and_its_descendants(state):
    other = create(state, ROOT, comment="other")
    limited = identity_of(create(state, ROOT, paths=("/data",), comment="limited"))
    create(state, limited, comment="child")
    assert managed(state, limited) == {"limited", "child"}
    with pytest.raises(NotFound):
        run(state, credentials.revoke, limited, id_of(other.secret_hash))


def test_a_proxy_manages_no_credentials_of_its_users(state):
    """Its rule can be withdrawn, but a token would stay."""
    proxy = ROOT._replace(connection_user="proxy")
    for attempt in (
        lambda: create(state, proxy),
        lambda: managed(state, proxy),
        lambda: run(state, credentials.revoke_certificate, proxy, "A"),
    ):
        with pytest.raises(AccessDenied, match="proxy acts for root"):
            attempt()


def test_revoking_a_credential_revokes_all_that_came_from_it(state):
    first, unrelated = create(state, ALICE), create(state, ALICE)
    second = create(state, identity_of(first))
    third = create(state, identity_of(second))
    assert run(state, credentials.revoke, ALICE, id_of(first.secret_hash)) == [first, second, third]
    assert run(state, credentials.revoke_certificate, ROOT, ALICE.credential) == [unrelated]
    # Their logins last a few seconds longer.
    for caller in (identity_of(third), ALICE, BOB._replace(expires_ms=START_MS)):
        with pytest.raises(Unauthenticated):
            create(state, caller)


def test_only_the_read_only_tokens_of_a_master_outlive_their_host_in_a_shared_cache(state):
    """Monitoring must not end when a master is replaced, and a worker that is shut out must keep nothing."""
    master = ROOT._replace(method=NODE, credential="E")
    worker = master._replace(credential="F", paths=("/",))
    for caller, is_read_only in itertools.product((master, worker), (True, False)):
        parent = credentials.parent_in_shared_cache(caller, TokenRequest("", is_read_only=is_read_only))
        create(state, caller, is_read_only=is_read_only, parent=parent, comment=f"{caller.credential} {is_read_only}")
    for host in (master, worker):
        run(state, credentials.revoke_certificate, ROOT, host.credential)
    assert managed(state, ROOT) == {"E True"}


def test_a_colleague_cannot_shed_the_mark_of_an_invitation(state):
    """Without it, a token with the supergroup gets the names of all users from the metrics."""
    invited = create(state, ROOT, user="ann", paths=("/lake",), groups=("supergroup",), parent=credentials.INVITATION)
    grandchild = create(state, identity_of(create(state, identity_of(invited))))
    scraper = create(state, ROOT, is_read_only=True, paths=("/none",), parent=credentials.ANY_MASTER)
    tokens = (invited, grandchild, scraper, create(state, identity_of(scraper)))
    marks = state.ask(lambda context: [credentials.is_invited(context.tx, token) for token in tokens])
    assert marks == [True, True, False, False]


def test_a_superuser_cannot_revoke_the_certificate_in_use(state):
    with pytest.raises(FailedPrecondition, match="lock yourself out"):
        run(state, credentials.revoke_certificate, ROOT, ROOT.credential)


def test_a_repeated_request_creates_one_token(state):
    """Clients repeat a call whose answer was lost in a fail-over. A known hash must not change its owner."""
    first = create(state, ALICE)
    state.now_ms += 1
    assert create(state, ALICE, secret_hash=first.secret_hash) == first
    with pytest.raises(AlreadyExists):
        create(state, BOB, secret_hash=first.secret_hash)


def test_tokens_are_bounded_and_expired_ones_make_room(state, monkeypatch):
    monkeypatch.setattr(credentials, "TOKENS_OF_USER_MAX", 2)
    monkeypatch.setattr(credentials, "TOKENS_MAX", 3)
    for caller in (ALICE, ALICE, BOB):
        create(state, caller, lifetime_ms=HOUR_MS)
    for caller, text in ((ALICE, "alice has 2 tokens"), (BOB, "cluster has 3 tokens")):
        with pytest.raises(ResourceExhausted, match=text):
            create(state, caller)
    state.now_ms += HOUR_MS
    new = create(state, ALICE)
    with state.store.read() as tx:
        assert [token for _, token in tx.scan(TOKENS)] == [new]


@pytest.mark.parametrize(
    "fields",
    [
        {"lifetime_ms": 0},
        {"lifetime_ms": YEAR_MS + 1},
        {"secret_hash": "abc"},
        {"paths": ("data",)},
        {"paths": ("",)},
        {"paths": ("/a?b",)},
        {"paths": ("/a",) * 33},
        {"comment": "two\nlines"},
        {"user": "x" * 257},
    ],
)
def test_bad_requests_are_refused(fields):
    state = Namespace()
    state.emit(FeatureLevelEntry(Feature.EXTENSIONS.level))
    with pytest.raises(InvalidArgument):
        create(state, ROOT, **fields)


def test_no_entry_is_written_while_an_older_master_may_read_it():
    with pytest.raises(FailedPrecondition, match="feature level"):
        create(Namespace(), ROOT)


def test_a_backup_has_the_tokens_and_the_revoked_certificates(state):
    token = create(state, ALICE, is_read_only=True, paths=("/a", "/b"), comment="nightly")
    run(state, credentials.revoke_certificate, ROOT, "B")
    restored = Namespace()
    with state.store.read() as tx:
        restored.emit(*(codec.decode(codec.encode(entry))[1] for entry in entries_of(tx)))
    with restored.store.read() as tx:
        assert credentials.find(tx, id_of(token.secret_hash)) == token
        assert dict(tx.scan(REVOKED_CERTIFICATES)) == {"B": START_MS}
