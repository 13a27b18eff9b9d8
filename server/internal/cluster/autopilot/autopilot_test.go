package autopilot

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

var defaults = Config{Stabilization: 10 * time.Second, FailureTimeout: 10 * time.Second, CleanupAfter: time.Minute}

// cluster applies a Pilot's plans in virtual time.
type cluster struct {
	pilot   *Pilot
	members []Member
	second  int64
	changes []string
	spares  []string
}

// newCluster parses members such as "a1 b1,down c1,learner". The first is the leader. A leading a, b or c
// is the zone, and trailing apostrophes are not part of the name.
func newCluster(config Config, spec string) *cluster {
	c := &cluster{pilot: New(config)}
	for i, field := range strings.Fields(spec) {
		id, flags, _ := strings.Cut(field, ",")
		has := func(flag string) bool { return strings.Contains(flags, flag) }
		m := Member{
			ID: id, Name: strings.TrimRight(id, "'"), Leader: i == 0, Voter: !has("learner"),
			Up: !has("down"), CaughtUp: !has("down") && !has("lagging"), Displaced: has("displaced"), Uptime: time.Hour,
		}
		if id[0] <= 'c' {
			m.Zone = id[:1]
		}
		for _, kind := range []datadir.Kind{datadir.Gateway, datadir.Standby} {
			if has(string(kind)) {
				m.Kind, m.Voter = kind, false
			}
		}
		c.members = append(c.members, m)
	}
	return c
}

// run makes at most one change per second.
func (c *cluster) run(seconds int) {
	for range seconds {
		plan := c.pilot.Next(time.Unix(c.second, 0), c.members)
		if i := slices.IndexFunc(c.members, func(m Member) bool { return m.ID == plan.Member }); i >= 0 {
			c.changes = append(c.changes, fmt.Sprint(c.second, "s ", plan.Action, " ", plan.Member))
			c.members[i].Voter = plan.Action == Promote
			if plan.Action == Remove {
				c.members = slices.Delete(c.members, i, i+1)
			}
		}
		c.spares = plan.Spares
		c.second++
	}
}

func (c *cluster) setUp(i int, up bool) { c.members[i].Up, c.members[i].CaughtUp = up, up }

func (c *cluster) voters() []Member { return filter(c.members, func(m Member) bool { return m.Voter }) }

func (c *cluster) want(t *testing.T, want string) {
	t.Helper()
	got := slices.Clone(c.changes)
	for _, id := range c.spares {
		got = append(got, "spare "+id)
	}
	if got := strings.Join(got, ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// HF-26.1, HF-26.2, HF-26.3, HF-26.4, HF-26.5
func TestPlans(t *testing.T) {
	for _, test := range []struct {
		name, members, want string
		configure           func(*Config)
	}{
		{"growth", "n1 n2,learner n3,learner n4,learner", "0s promote n2, 1s promote n3, 10s promote n4", nil},
		{"lagging learner", "n1 n2,learner,lagging", "", nil},
		{"permanent non-voters", "n1 g1,gateway s1,standby", "", nil},
		{"dead non-voters", "n1 g1,gateway,down s1,standby,down n2,learner,down", "10s remove g1, 60s remove n2", nil},
		{"no replacement", "n1 n2 n3,down", "", nil},
		{"replacement", "n1 n2 n3,down n4,learner", "10s promote n4, 11s demote n3, 60s remove n3", nil},
		{"wiped volume", "n1 n2 n3,down,displaced n3',learner", "10s promote n3', 11s demote n3, 12s remove n3", nil},
		{"reused address", "n1 n2 n3 n4,down,displaced g1,gateway", "10s demote n4, 60s remove n4", nil},
		{"scale in", "n1 n2 n3 n4,down n5,down", "10s demote n4, 11s demote n5, 60s remove n4, 61s remove n5", nil},
		{"minimum of five", "n1 n2 n3 n4,down n5,down", "", func(c *Config) { c.MinVoters = 5 }},
		{"no quorum", "n1 n2 n3,lagging n4,down n5,down n6,learner g1,gateway,down", "", nil},
		{"eighth node", "n1 n2 n3 n4 n5 n6 n7 n8,learner", "spare n8", nil},
		{"lower maximum", "n1 n2 n3 n4 n5", "0s demote n5, 1s demote n4, spare n5, spare n4", func(c *Config) { c.MaxVoters = 3 }},
		{"surplus voter is needed", "a1 a2 b1 c1,lagging", "", nil},
		{"fourth node in three zones", "a1 b1 c1 a2,learner", "spare a2", nil},
		{"fifth node in three zones", "a1 b1 c1 a2,learner b2,learner", "10s promote a2, 11s promote b2", nil},
		{"new zone", "a1 a2 b1 c1,learner", "10s promote c1, 11s demote a2, spare a2", nil},
		{"spare in the failed zone", "a1 b1 c1,down a2,learner c2,learner",
			"10s promote c2, 11s demote c1, 60s remove c1, spare a2", nil},
		{"spare in another zone", "a1 b1 c1,down a2,learner", "10s promote a2, 11s demote c1, 60s remove c1", nil},
		{"zones are incomplete", "a1 a2 b1 n1", "", nil},
		{"promotion waits for a silent voter", "n1 n2 n3,down n4,learner",
			"10s promote n4, 11s demote n3, 60s remove n3", func(c *Config) { c.Stabilization = 0 }},
		{"cleanup off", "n1 n2 n3 n3',down,displaced", "10s demote n3'", func(c *Config) { c.CleanupAfter = 0 }},
		{"failure detection off", "n1 n2 n3,down n4,learner n5,learner,down", "10s promote n4", func(c *Config) { c.FailureTimeout = 0 }},
	} {
		t.Run(test.name, func(t *testing.T) {
			config := defaults
			if test.configure != nil {
				test.configure(&config)
			}
			c := newCluster(config, test.members)
			c.run(200)
			c.want(t, test.want)
		})
	}
}

// HF-26.2, HF-26.4
func TestFlappingRestartsTheTimers(t *testing.T) {
	c := newCluster(defaults, "n1 n2 n3 n4 n5,learner n6,learner")
	c.members[5].Uptime = time.Second // restarts too quickly to be seen down
	for i := range 20 {
		c.setUp(3, i%2 == 0)
		c.setUp(4, i%2 == 0)
		c.run(9)
	}
	c.want(t, "")
}

// HF-26.4
func TestDemotedVoterRegainsItsVote(t *testing.T) {
	c := newCluster(defaults, "a1 b1 c1,down a2,learner")
	c.run(30)
	c.setUp(2, true)
	c.run(100)
	c.want(t, "10s promote a2, 11s demote c1, 40s promote c1, 41s demote a2, spare a2")
}

// HF-26.6
func TestRandomFailuresKeepQuorumAndSettle(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		config := defaults
		config.MinVoters = 3 + 2*rng.IntN(3)
		config.MaxVoters = max(config.MinVoters, 3+2*rng.IntN(3))
		var spec []string
		for i := range config.MinVoters + rng.IntN(6) {
			spec = append(spec, fmt.Sprintf("%c%d", 'a'+rng.IntN(3), i))
			if i >= config.MinVoters {
				spec[i] += ",learner"
			}
		}
		c := newCluster(config, strings.Join(spec, " "))
		for second := range 400 {
			if second < 200 && rng.IntN(5) == 0 {
				c.setUp(1+rng.IntN(len(c.members)-1), rng.IntN(3) > 0)
			}
			before := len(c.changes)
			c.run(1)
			if len(c.changes) == before {
				continue
			}
			voters := c.voters()
			if !hasQuorum(voters) || !voters[0].Leader || len(voters) < config.MinVoters || len(voters) > config.MaxVoters+1 || second > 300 {
				t.Fatalf("seed %d: unsafe or late change %v leaves voters %+v", seed, c.changes[before:], voters)
			}
		}
	}
}
