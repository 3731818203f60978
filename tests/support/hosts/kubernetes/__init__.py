"""A real Kubernetes of one node, confined to namespaces and cgroups of its own. docs/testing.md describes it."""
