"""What tests share: harnesses, stand-ins and servers, in a folder for each part of the program."""
