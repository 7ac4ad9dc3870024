package bootstrap

// joinedOne and joinedTwo are what "join" prints.
const (
	joinedOne = "Successfully joined cluster by contacting 1 nodes."
	joinedTwo = "Successfully joined cluster by contacting 2 nodes."
)

// guide is Consul's guide to manual bootstrapping. The texts are its own.
func guide() []section {
	return []section{
		{"\"... the first server that is deployed in a new datacenter provide the -bootstrap configuration option\"", []step{
			{"Node A starts with --bootstrap", start("A", 2, "--server", "--bootstrap")},
			{"it leads", logs("A", "cluster leadership acquired")},
			{"it says that 3 or 5 servers are recommended", logs("A", "3 or 5 servers are recommended")},
		}},
		{"\"We start the next servers without specifying -bootstrap.\"", []step{
			{"Node B starts", all(start("B", 3, "--server"), logs("B", "no known peers"))},
			{"Node C starts", all(start("C", 4, "--server"), logs("C", "no known peers"))},
			{"they do not elect themselves", shows("leader_addr", "", "B", "C")},
		}},
		{"\"From Node B and Node C you can do the following\"", []step{
			{"B: holdfast join A", types("B", joinedOne, "join", "@A")},
			{"C: holdfast join A", types("C", joinedOne, "join", "@A")},
		}},
		{"\"Once the join is successful, Node A should output something like\"", []step{
			{"A has added B", logs("A", "added peer", "@B", "starting replication")},
			{"A has added C", logs("A", "added peer", "@C", "starting replication")},
		}},
		{"\"... verify raft.num_peers is now 2 ... see raft.last_log_index converge\"", []step{
			{"holdfast info", shows("num_peers", "2", "A", "B", "C")},
			{"a client writes", writes("A")},
			{"the logs converge", converges("A", "B", "C")},
		}},
		{"\"The final step is to remove the -bootstrap flag ... we send a SIGINT to Node A to allow it to perform a graceful leave.\"", []step{
			{"SIGINT to A: it leaves and exits with code 0", interrupt("A")},
			{"B and C go on", all(shows("num_peers", "1", "B", "C"), writes("B"))},
			{"A restarts without --bootstrap", start("A", 2, "--server")},
		}},
		{"\"The node will need to rejoin the cluster ... the node will catch up.\"", []step{
			{"A: holdfast join B", types("A", joinedOne, "join", "@B")},
			{"it has what was written meanwhile", reads("A")},
			{"three servers again", shows("num_peers", "2", "A", "B", "C")},
		}},
		{"\"... all the remaining clients can be joined ... against any existing node.\"", []step{
			{"a client agent starts", start("client", 5, "--client")},
			{"client: holdfast join C", types("client", joinedOne, "join", "@C")},
			{"it finds the servers", shows("known_servers", "3", "client")},
			{"it passes requests on", all(writes("client"), reads("client"))},
		}},
		{"\"If you accidentally start another server with the flag set, do not fret.\"", []step{
			{"Node X starts with --bootstrap", start("X", 6, "--server", "--bootstrap")},
			{"X cannot join", refused("a second server with --bootstrap joins", "X", []string{"clusters cannot be merged", "remove raft/"}, "join", "@A")},
			{"nothing is lost", reads("A", "B", "C")},
			{"X stops, without its raft/ it starts again without the flag", all(stop("X"), removeRaft("X"), start("X", 6, "--server"))},
			{"X: holdfast join A", types("X", joinedOne, "join", "@A")},
			{"four servers", all(shows("num_peers", "3", "A", "X"), reads("X"))},
			{"X: holdfast leave", all(types("X", "Graceful leave complete", "leave"), ends("X"))},
		}},
		{"\"Alternatively, from Node A you can do the following\"", []step{
			{"three new nodes", all(start("A2", 12, "--server", "--bootstrap"), start("B2", 13, "--server"), start("C2", 14, "--server"))},
			{"A: holdfast join B C", types("A2", joinedTwo, "join", "@B2", "@C2")},
			{"three servers", shows("num_peers", "2", "A2", "B2", "C2")},
			{"they stop", all(stop("A2"), stop("B2"), stop("C2"))},
		}},
	}
}
