"""The wire: messages, SASL, service tables, status mapping, servers, client channels."""

import os

# By default gRPC stops its threads around every fork, which fails while calls are under way, and then crashes children.
# Some versions read this when they are imported. Programs that want it set it themselves.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
