"""Which task runs next, on which worker, and up to where a job is finished."""
