package chaos

import (
	"errors"
	"fmt"
)

// cut drops all traffic on the given directed links until the returned function is called.
func (r *round) cut(links [][2]int) (func() error, error) {
	for _, link := range links {
		if err := r.testbed.setBlackhole(link[0], link[1], true); err != nil {
			return nil, err
		}
	}
	return func() error {
		var errs []error
		for _, link := range links {
			errs = append(errs, r.testbed.setBlackhole(link[0], link[1], false))
		}
		return errors.Join(errs...)
	}, nil
}

// linksBetween returns the links from one group of nodes to another, and optionally the reverse
// links.
func linksBetween(from, to []int, bidirectional bool) (links [][2]int) {
	for _, a := range from {
		for _, b := range to {
			links = append(links, [2]int{a, b})
			if bidirectional {
				links = append(links, [2]int{b, a})
			}
		}
	}
	return links
}

// shuffledNodes returns the node indexes in random order. Half of the time it moves the leader to
// the front.
func (r *round) shuffledNodes() []int {
	list := r.rng.Perm(len(r.cluster.Nodes))
	if leader := r.leader(); leader >= 0 && r.rng.IntN(2) == 0 {
		for i, n := range list {
			if n == leader {
				list[0], list[i] = list[i], list[0]
			}
		}
	}
	return list
}

// split divides the nodes into a random minority and majority.
func (r *round) split() (minority, majority []int) {
	list := r.shuffledNodes()
	k := 1 + r.rng.IntN(len(list)/2)
	return list[:k], list[k:]
}

func partition(r *round) (func() error, error) {
	minority, majority := r.split()
	return r.cut(linksBetween(minority, majority, true))
}

func partitionOneWay(r *round) (func() error, error) {
	minority, majority := r.split()
	if r.rng.IntN(2) == 0 {
		minority, majority = majority, minority
	}
	return r.cut(linksBetween(minority, majority, false))
}

// partitionRing connects each node only to its two neighbors. With three nodes it cuts one link.
func partitionRing(r *round) (func() error, error) {
	list := r.shuffledNodes()
	n := len(list)
	var links [][2]int
	for i := range list {
		for j := range i {
			if i-j > 1 && i-j < n-1 || n == 3 && j == 0 && i == 2 {
				links = append(links, linksBetween(list[i:i+1], list[j:j+1], true)...)
			}
		}
	}
	return r.cut(links)
}

// partitionBridge splits the cluster into two halves and one node that can reach both.
func partitionBridge(r *round) (func() error, error) {
	list := r.shuffledNodes()
	half := 1 + (len(list)-1)/2
	return r.cut(linksBetween(list[1:half], list[half:], true))
}

// cutClientsFromLeader makes the leader unreachable for clients but not for its peers.
func cutClientsFromLeader(r *round) (func() error, error) {
	host := r.testbed.nodeIP(r.pickNode(true))
	if err := run("ip", "route", "add", "blackhole", host+"/32"); err != nil {
		return nil, err
	}
	return func() error { return run("ip", "route", "del", "blackhole", host+"/32") }, nil
}

// blackHole takes a node's link down without resetting its connections.
func blackHole(r *round) (func() error, error) {
	link := r.testbed.link(r.shuffledNodes()[0])
	if err := run("ip", "link", "set", link, "down"); err != nil {
		return nil, err
	}
	return func() error { return run("ip", "link", "set", link, "up") }, nil
}

// delayNetwork limits a node's outgoing bandwidth so that its packets queue up.
func delayNetwork(r *round) (func() error, error) {
	return r.testbed.limitRate(r.shuffledNodes()[0], fmt.Sprintf("%dkbit", 300+r.rng.IntN(1500)))
}

// dropPackets drops 5 to 34% of a node's outgoing packets.
func dropPackets(r *round) (func() error, error) {
	return r.testbed.addRule(r.shuffledNodes()[0], dropRule(5+r.rng.IntN(30)))
}

// resetConnections rejects 2% of a node's outgoing TCP packets with a reset.
func resetConnections(r *round) (func() error, error) {
	return r.testbed.addRule(r.shuffledNodes()[0], resetRule())
}

// setBlackhole adds or removes a blackhole route from one node to another.
func (tb *testbed) setBlackhole(from, to int, add bool) error {
	verb := "del"
	if add {
		verb = "add"
	}
	return run("ip", "-n", tb.netns(from), "route", verb, "blackhole", fmt.Sprintf("%s/32", tb.nodeIP(to)))
}

// limitRate limits node i's outgoing bandwidth until the returned function is called.
func (tb *testbed) limitRate(i int, rate string) (func() error, error) {
	set := func(verb string, args ...string) error {
		return run(append([]string{"tc", "-n", tb.netns(i), "qdisc", verb, "dev", "eth0", "root"}, args...)...)
	}
	return func() error { return set("del") }, set("add", "tbf", "rate", rate, "burst", "3000", "latency", "400ms")
}

// addRule applies an iptables rule to node i's outgoing packets until the returned function is
// called.
func (tb *testbed) addRule(i int, rule []string) (func() error, error) {
	set := func(verb string) error {
		return run(append([]string{"ip", "netns", "exec", tb.netns(i), "iptables-legacy", "-w", verb, "OUTPUT", "-o", "eth0"},
			rule...)...)
	}
	return func() error { return set("-D") }, set("-A")
}

func dropRule(percent int) []string {
	return []string{"-m", "statistic", "--mode", "random", "--probability", fmt.Sprintf("0.%02d", percent), "-j", "DROP"}
}

func resetRule() []string {
	return []string{"-p", "tcp", "-m", "statistic", "--mode", "random", "--probability", "0.02",
		"-j", "REJECT", "--reject-with", "tcp-reset"}
}
