# Failure: a worker keeps a group on node 1 or 4, or the workers and nodes move groups back and forth.
nodes 5 shards=10 cores=3 settle=3s
run 5s quietly
link 1 rtt=300ms
run 13s quietly
placement
---
1 leads [], avoids 1
2 leads [metadata 0 1 6], avoids 1
3 leads [2 5 7], avoids 1
4 leads [3 8], avoids 1
5 leads [4 9], avoids 1

link 4 rtt=300ms
run 13s quietly
mark
run 10s quietly
placement
at-most elections=0
---
1 leads [], avoids 1, avoids 4
2 leads [metadata 0 1 6], avoids 1, avoids 4
3 leads [2 5 7], avoids 1, avoids 4
4 leads [], avoids 1, avoids 4
5 leads [3 4 8 9], avoids 1, avoids 4

# With three slow nodes of five, every majority is slow.
link 5 rtt=300ms
run 40s quietly
placement
---
1 leads [metadata 0 5]
2 leads [1 6]
3 leads [2 7]
4 leads [3 8]
5 leads [4 9]
