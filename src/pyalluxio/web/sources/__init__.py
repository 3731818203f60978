"""Where pages get their data: this process, other masters, logs and files."""
