"""The same program runs directly with boto3 and through each interface of a cache, over equally bad lines to a bucket.

programs    random steps, and the answers and objects that they must give
clients     the process that takes these steps
conditions  what is wrong with a line
site        the cache, the lines, and the comparison
"""
