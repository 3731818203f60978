"""Files that are being read, also while another client replaces them."""
