package main

var locks = []row{
	{"Overview", []panel{
		number("Availability (3 days)", "percentunit", "Counts downtime and server errors. The objective is 99.99%.",
			`1 - cluster:holdfast_unavailability:ratio{cluster="$cluster", window="3d"}`),
		number("Sessions", "short", "Open sessions.", replicated("holdfast_sessions")),
		number("Grants", "short", "Grants currently held.", replicated("holdfast_grants")),
		number("Waiters", "short", "Run `holdfast waits` to see who blocks them.", replicated("holdfast_waiters")),
	}},
	{"Throughput", []panel{
		graph("Acquisitions", "ops", "Finished acquires, by outcome.", totalBy("outcome", "holdfast_lock_acquisitions_total")),
		graph("Operations", "ops", "Client commands applied, by kind.", totalBy("kind", "holdfast_operations_total")),
		graph("Grants and waiters", "short", "Steady growth suggests a leak or a stuck holder.",
			query{"grants", replicated("holdfast_grants")}, query{"waiters", replicated("holdfast_waiters")}),
		graph("Freezes", "short", "Frozen prefixes. Run `holdfast freezes` to see the reasons.", query{"freezes", replicated("holdfast_freezes")}),
	}},
	{"Latency", []panel{
		graph("Operation latency", "s", "Time to handle a batch from an SDK. An uncontended acquire takes this long.",
			percentiles("holdfast_request_duration_seconds", `method="LockService/Execute"`)...),
		graph("Wait time", "s", "Time in the queue, for requests that waited.", percentiles("holdfast_lock_wait_duration_seconds")...),
		graph("Hold time", "s", "Recorded when a grant ends.", percentiles("holdfast_lock_hold_duration_seconds")...),
	}},
	{"Contention", []panel{
		graph("Contended requests", "percentunit", "Requests that found the lock held. `holdfast stats` names the locks.",
			query{"contended", total("holdfast_lock_contended_total") + " / " + total("holdfast_lock_requests_total")}),
		graph("Queue length", "short", "Length of the queue that a request joined.", percentiles("holdfast_lock_queue_length")...),
		graph("Deadlocks", "ops", "Deadlocks by resolution, and requests that violated the order of ranks.",
			totalBy("resolution", "holdfast_lock_deadlocks_total"), query{"rank violations", total("holdfast_lock_order_violations_total")}),
		graph("Lost locks", "ops", "Grants that expired or were revoked.",
			totalBy("reason", "holdfast_lock_expirations_total"), query{"revoked", total("holdfast_lock_revocations_total")}),
	}},
	{"Client experience", []panel{
		graph("Request success", "percentunit", "Requests without a server error. Contention is not an error.",
			query{"success", total("holdfast_request_results_total", `result!="server_error"`) + " / " + total("holdfast_request_results_total")}),
		graph("Error budget burn rate", "short", "At 1, availability is exactly 99.99%.",
			query{"{{window}}", `cluster:holdfast_unavailability:ratio{cluster="$cluster"} / 0.0001`}),
		graph("Errors by method", "reqps", "Client and server errors. Empty until the first error.",
			query{"{{method}} {{code}}", "sum by (method, code) (" + rate("holdfast_requests_total", `code!~"ok|canceled"`) + ")"}),
		graph("Rejected load", "ops", "Rejections due to overload and to tenants' limits.",
			query{"shed", total("holdfast_requests_shed_total")},
			query{"proposal queue full", total("holdfast_proposer_rate_limited_total")},
			totalBy("limit", "holdfast_throttled_total")),
	}},
	{"Overload", []panel{
		graph("Queueing delay", "s", "Clients are paused from 50 ms, and refused from 150 ms.", perNode(`holdfast_queueing_delay_seconds{$nodes}`)),
		graph("Time overloaded", "percentunit", "Share of the time in which clients are told to wait. The leader does so for all nodes.",
			perNode(`holdfast_overloaded_ratio{$nodes}`)),
		graph("Pauses and refusals", "reqps", "Calls that were asked to pause, and refused calls by kind.",
			query{"paused", total("holdfast_overload_pauses_total")}, totalBy("kind", "holdfast_overload_refusals_total")),
		graph("Busiest principals", "percentunit", "Shares of the leader's load, by rank and quota. `holdfast cluster doctor` names the principals during an overload.",
			query{"#{{rank}} {{quota}}", `holdfast_principal_load_ratio{$nodes} and on (instance) holdfast_leader{$nodes} == 1`}),
	}},
}
