"""Files that come and go at random under failing servers and storage, and what a read may see of them."""
