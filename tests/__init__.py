import sys

# Programs that tests start import the harness, too, and should not pay for importing pytest.
if "pytest" in sys.modules:
    sys.modules["pytest"].register_assert_rewrite("tests.support")
