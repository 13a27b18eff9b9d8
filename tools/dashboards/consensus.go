package main

var consensus = []row{
	{"Overview", []panel{
		number("Leaders", "none", "A healthy cluster has exactly one.", `sum(holdfast_leader{$nodes})`),
		number("Ready nodes", "none", "Nodes that pass the readiness check.", `sum(holdfast_ready{$nodes} or 0 * up{$nodes})`),
		number("Voters", "none", "A majority of them must be connected.", replicated("holdfast_voters")),
		number("State mismatches", "none", "Any value above 0 means that a replica diverged since these nodes started.",
			`sum(holdfast_state_hash_mismatches_total{$nodes})`),
	}},
	{"Node health", []panel{
		graph("Ready", "none", "0 if the node is down, has no leader or is far behind.", perNode(`holdfast_ready{$nodes} or 0 * up{$nodes}`)),
		graph("Reachable by peers", "percentunit", "Share of the other running nodes that reach each member.",
			query{"{{peer}}", `avg by (peer) (holdfast_peer_reachable{$nodes})`}),
		graph("Cluster time rate", "none", "Below 1 while locks are held, stalls or elections are delaying their expiry.",
			perNode(`deriv(holdfast_cluster_time_seconds{$nodes}[$__rate_interval])`)),
	}},
	{"Membership", []panel{
		graph("Failures tolerated", "none", "Reachable voters beyond the quorum.", perNode(`holdfast_failure_tolerance{$nodes}`)),
		graph("Automatic changes", "short", "Promotions, demotions and removals in the preceding 15 minutes.",
			query{"{{action}}", `sum by (action) (increase(holdfast_autopilot_changes_total{$nodes}[15m]))`}),
		graph("Versions", "none", "Nodes that run each version.", query{"{{version}}", `count by (version) (holdfast_node_info{$nodes})`}),
	}},
	{"Leadership", []panel{
		graph("Leader", "none", "1 on the leader.", perNode(`holdfast_leader{$nodes}`)),
		graph("Leader changes", "short", "Elections and transfers in the preceding 15 minutes.",
			query{"changes", `max(increase(holdfast_leader_changes_total{$nodes}[15m]))`}),
		graph("Election time", "s", "Mean time without a leader, after noticing its loss. Empty between elections.",
			mean("holdfast_election_duration_seconds")),
	}},
	{"Recovery", []panel{
		graph("Epoch", "none", "Rises with each restore, recovery or promotion. All nodes must agree.", perNode(`holdfast_epoch{$nodes}`)),
		graph("Grace period", "s", "Time until grants resume in a new cluster, or after a loss of data.", perNode(`holdfast_recovery_grace_seconds{$nodes}`)),
		graph("Clock skew", "s", "Largest difference between a node's clock and another member's.",
			query{"skew", `max(abs(holdfast_peer_clock_offset_seconds{$nodes}))`}),
		graph("Tokens ahead of the clock", "s", "Above 0, fencing tokens could fall after a loss of data.", perNode(`holdfast_token_lead_seconds{$nodes}`)),
	}},
	{"Commits", []panel{
		graph("Commit latency", "s", "From submitting a batch on the leader to its results.", percentiles("holdfast_commit_duration_seconds")...),
		graph("Commit rate", "ops", "Committed entries that each node applies.", perNode(rate("holdfast_entry_commands_count"))),
		graph("Commands per entry", "short", "Batches grow with the load.", mean("holdfast_entry_commands")),
		graph("Proposal queue", "short", "Commands waiting to enter the log.", perNode(`holdfast_proposer_queued_commands{$nodes}`)),
	}},
	{"Replication", []panel{
		graph("Replication lag", "short", "Entries that a follower has not acknowledged.",
			query{"{{peer}}", `max by (peer) (holdfast_replication_lag_entries{$nodes})`}),
		graph("Standby lag", "s", "Age of the state on each standby. It is 0 on other nodes.", perNode(`holdfast_standby_lag_seconds{$nodes}`)),
		graph("Apply lag", "short", "Committed entries that are not applied yet.",
			perNode(`clamp_min(holdfast_commit_index{$nodes} - holdfast_applied_index{$nodes}, 0)`)),
		graph("Snapshot time", "s", "Mean time to write a snapshot. Empty between snapshots.", mean("holdfast_snapshot_duration_seconds")),
	}},
}
