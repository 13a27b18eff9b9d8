package chaos

import (
	"errors"
	"fmt"
)

// cut lets nothing pass on some ways from node to node, until it is undone.
func (r *round) cut(ways [][2]int) (func() error, error) {
	for _, w := range ways {
		if err := r.places.route(w[0], w[1], true); err != nil {
			return nil, err
		}
	}
	return func() error {
		var errs []error
		for _, w := range ways {
			errs = append(errs, r.places.route(w[0], w[1], false))
		}
		return errors.Join(errs...)
	}, nil
}

// between are the ways from one group to another, and back if both is set.
func between(from, to []int, both bool) (ways [][2]int) {
	for _, a := range from {
		for _, b := range to {
			ways = append(ways, [2]int{a, b})
			if both {
				ways = append(ways, [2]int{b, a})
			}
		}
	}
	return ways
}

// order puts the nodes in any order, the leader first half of the time.
func (r *round) order() []int {
	list := r.chance.Perm(len(r.cluster.Nodes))
	if leader := r.leader(); leader >= 0 && r.chance.IntN(2) == 0 {
		for i, n := range list {
			if n == leader {
				list[0], list[i] = list[i], list[0]
			}
		}
	}
	return list
}

// split cuts off less than half of the nodes.
func (r *round) split() (few, most []int) {
	list := r.order()
	k := 1 + r.chance.IntN(len(list)/2)
	return list[:k], list[k:]
}

func partition(r *round) (func() error, error) {
	few, most := r.split()
	return r.cut(between(few, most, true))
}

func partitionOneWay(r *round) (func() error, error) {
	few, most := r.split()
	if r.chance.IntN(2) == 0 {
		few, most = most, few
	}
	return r.cut(between(few, most, false))
}

// partitionRing leaves each node its two neighbours; among three it takes one link.
func partitionRing(r *round) (func() error, error) {
	list := r.order()
	n := len(list)
	var ways [][2]int
	for i := range list {
		for j := range i {
			if i-j > 1 && i-j < n-1 || n == 3 && j == 0 && i == 2 {
				ways = append(ways, between(list[i:i+1], list[j:j+1], true)...)
			}
		}
	}
	return r.cut(ways)
}

// partitionBridge leaves two halves one node in common.
func partitionBridge(r *round) (func() error, error) {
	list := r.order()
	half := 1 + (len(list)-1)/2
	return r.cut(between(list[1:half], list[half:], true))
}

// clientsCut lets no client reach the leader; the other nodes do.
func clientsCut(r *round) (func() error, error) {
	host := r.places.host(r.victim(true))
	if err := run("ip", "route", "add", "blackhole", host+"/32"); err != nil {
		return nil, err
	}
	return func() error { return run("ip", "route", "del", "blackhole", host+"/32") }, nil
}

// blackHole takes a node out of the network: nothing reaches it, and nobody is told.
func blackHole(r *round) (func() error, error) {
	link := r.places.link(r.order()[0])
	if err := run("ip", "link", "set", link, "down"); err != nil {
		return nil, err
	}
	return func() error { return run("ip", "link", "set", link, "up") }, nil
}

// delayNetwork has what a node sends wait in a queue that is too slow for it.
func delayNetwork(r *round) (func() error, error) {
	return r.places.slow(r.order()[0], fmt.Sprintf("%dkbit", 300+r.chance.IntN(1500)))
}

// loseSome drops some of the packets that a node sends.
func loseSome(r *round) (func() error, error) {
	return r.places.rule(r.order()[0], losing(5+r.chance.IntN(30)))
}

// resetSome ends a node's connections, again and again.
func resetSome(r *round) (func() error, error) { return r.places.rule(r.order()[0], resetting()) }

// route has a node throw away what it would send to another, or no longer.
func (p *places) route(from, to int, add bool) error {
	verb := "del"
	if add {
		verb = "add"
	}
	return run("ip", "-n", p.space(from), "route", verb, "blackhole", fmt.Sprintf("%s/32", p.host(to)))
}

// slow has a node send so much and no more, until it is undone.
func (p *places) slow(i int, rate string) (func() error, error) {
	set := func(verb string, more ...string) error {
		return run(append([]string{"tc", "-n", p.space(i), "qdisc", verb, "dev", "eth0", "root"}, more...)...)
	}
	return func() error { return set("del") }, set("add", "tbf", "rate", rate, "burst", "3000", "latency", "400ms")
}

// rule has the packet filter of a node obey a rule for what it sends, until it is undone.
func (p *places) rule(i int, rule []string) (func() error, error) {
	set := func(verb string) error {
		return run(append([]string{"ip", "netns", "exec", p.space(i), "iptables-legacy", "-w", verb, "OUTPUT", "-o", "eth0"},
			rule...)...)
	}
	return func() error { return set("-D") }, set("-A")
}

func losing(percent int) []string {
	return []string{"-m", "statistic", "--mode", "random", "--probability", fmt.Sprintf("0.%02d", percent), "-j", "DROP"}
}

func resetting() []string {
	return []string{"-p", "tcp", "-m", "statistic", "--mode", "random", "--probability", "0.02",
		"-j", "REJECT", "--reject-with", "tcp-reset"}
}
