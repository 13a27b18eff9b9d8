package tablefuzz

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// Limits that keep an execution short.
const (
	maxScriptBytes = 600
	maxSteps       = 40
)

// stepKind describes the steps that start with one letter.
type stepKind struct {
	run     func(*world, step)
	weight  int    // in random scripts
	options string // the options that random scripts give it, besides commonOptions
}

// The options of a step. They mean the same in every step that has them.
const (
	optGroups      = 'a'
	optBadGuard    = 'b' // or another stale precondition, such as a revision
	optClaim       = 'c' // name (counted from the one after the step's), mode, and from 13: permits, take, as optPermits; repeatable
	optLockDelay   = 'd'
	optDeclaration = 'e' // job, then name and mode of each further declared claim
	optFlag        = 'f' // the boolean of the command; an acquire wishes for a cached grant
	optParent      = 'g' // grant, session, and if odd: an acquire does not enter it; repeatable
	optNotify      = 'h'
	optReentrant   = 'i'
	optJoin        = 'j' // the next step is in the same entry; with a value of 1, also in the same Execute
	optAcked       = 'k'
	optLease       = 'l'
	optMinHold     = 'm'
	optNamespace   = 'n'
	optOwner       = 'o'
	optPriority    = 'p'
	optNonce       = 'q'
	optRequestID   = 'r'
	optPermits     = 's' // permits, take, and if odd: numbered, with preferred slots from 3
	optText        = 't' // metadata or reason
	optPrincipal   = 'u'
	optOnDeadlock  = 'v'
	optWait        = 'w' // wait limit, and if odd: the request is provisional
	optMaxHold     = 'x'
	optTTL         = 'y'
	optSession     = 'z' // any known session, instead of the obvious one

	commonOptions = "anuz"
)

// expand is the step that stands for 1 to 31 random steps, which byte mutations would take long to assemble. Its
// first value sets their number, and all of its values are the seed.
const expand = 'Z'

// stepKinds is indexed by letter. The comment of each function names the values that it takes.
var stepKinds = ['Z' + 1]stepKind{
	'A': {(*world).acquire, 40, "cccccccccdeeeffffffgggghiklmoooopprssstvwwx"},
	'B': {(*world).abandon, 1, "q"},
	'C': {(*world).cancel, 3, "kr"},
	'D': {(*world).clearTombstone, 1, ""},
	'E': {(*world).closeSession, 2, "f"},
	'F': {(*world).freeze, 6, "t"},
	'G': {(*world).revokeGrant, 2, "t"},
	'H': {(*world).shard, 2, "bf"},
	'I': {(*world).acquireSessionless, 4, "cdefghlmopqstvwxy"},
	'J': {(*world).snapshot, 1, ""},
	'K': {(*world).renewSession, 1, "k"},
	'L': {(*world).setLimits, 1, "fs"},
	'M': {(*world).move, 3, "bf"},
	'N': {(*world).renew, 3, "klmrtt"},
	'O': {(*world).openSession, 2, "qty"},
	'P': {(*world).setPolicy, 4, "bcdffflmprswxy"},
	'Q': {(*world).requestRelease, 2, "lt"},
	'R': {(*world).release, 8, "fkr"},
	'S': {(*world).revokeSession, 1, "t"},
	'T': {(*world).tick, 5, ""},
	'U': {(*world).thaw, 3, ""},
	'V': {(*world).convert, 20, "ggkprvw"},
	'W': {(*world).recoverCluster, 1, "b"},
	'X': {(*world).administer, 2, "fft"},
	'Y': {(*world).retry, 2, ""},
}

// values are the choices of a step or option.
type values []int

// at returns the value at position i, or 0.
func (v values) at(i int) int {
	if i < len(v) {
		return v[i]
	}
	return 0
}

func pick[T any](value int, from ...T) T { return from[value%len(from)] }

// item is a letter and the values that follow it.
type item struct {
	letter byte
	values
}

type step struct {
	item
	options []item
}

// option returns the values of the first option with a letter.
func (s step) option(letter byte) (values, bool) {
	for _, o := range s.options {
		if o.letter == letter {
			return o.values, true
		}
	}
	return nil, false
}

func (s step) has(letter byte) bool {
	_, ok := s.option(letter)
	return ok
}

// all returns the values of each option with a letter.
func (s step) all(letter byte) (all []values) {
	for _, o := range s.options {
		if o.letter == letter {
			all = append(all, o.values)
		}
	}
	return all
}

// choose returns the choice of an option, or absent if the step does not have it.
func choose[T any](s step, letter byte, absent T, choices ...T) T {
	if v, ok := s.option(letter); ok {
		return pick(v.at(0), choices...)
	}
	return absent
}

type script struct {
	tuning values
	steps  []step
}

func parse(input string) (s script) {
	steps := []step{{}} // the first one collects the tuning
	for _, b := range []byte(input) {
		last := &steps[len(steps)-1]
		switch {
		case b >= 128:
			steps = append(steps, abbreviations[b-128], step{}) // values and options that follow are ignored
		case b == ' ':
		case b >= 'A' && b <= 'Z':
			steps = append(steps, step{item: item{letter: b}})
		case b >= 'a' && b <= 'z':
			last.options = append(last.options, item{letter: b})
		case len(last.options) > 0:
			o := &last.options[len(last.options)-1]
			o.values = append(o.values, int(b&15))
		default:
			last.values = append(last.values, int(b&15))
		}
	}
	s.tuning = steps[0].values
	for _, st := range steps[1:] {
		if st.letter != expand {
			if st.letter != 0 {
				s.steps = append(s.steps, st)
			}
			continue
		}
		seed := uint64(len(st.values))
		for _, v := range st.values {
			seed = seed*17 + uint64(v)
		}
		s.steps = append(s.steps, randomSteps(rand.New(rand.NewPCG(seed, 0)), 1+2*st.at(0))...)
	}
	s.steps = s.steps[:min(len(s.steps), maxSteps)]
	return s
}

func (v values) String() string {
	var b []byte
	for _, value := range v {
		b = append(b, '0'+byte(value))
	}
	return string(b)
}

func (s step) String() string {
	text := string(s.letter) + s.values.String()
	for _, o := range s.options {
		text += string(o.letter) + o.values.String()
	}
	return text
}

func (s script) String() string {
	words := []string{s.tuning.String()}
	for _, st := range s.steps {
		words = append(words, st.String())
	}
	return strings.TrimSpace(strings.Join(words, " "))
}

func randomScript(seed uint64) script {
	r := rand.New(rand.NewPCG(seed, 1))
	s := script{steps: randomSteps(r, 5+r.IntN(30))}
	for range r.IntN(2) * 12 {
		s.tuning = append(s.tuning, r.IntN(2)*r.IntN(pick(r.IntN(2), 5, 13)))
	}
	return s
}

// randomSteps first draws a subset of the steps and options, and two options that most steps get. Features meet
// far more often in many narrow scripts than in uniform ones.
func randomSteps(r *rand.Rand, n int) (steps []step) {
	letters := []byte{'A'}
	for letter, kind := range stepKinds {
		letters = append(letters, slices.Repeat([]byte{byte(letter)}, kind.weight*pick(r.IntN(4), 0, 1, 1, 3))...)
	}
	const themes = "ccceefffggghimooopsssvwx"
	enabled, favorites := r.Uint32(), []byte{themes[r.IntN(len(themes))], themes[r.IntN(len(themes))]}
	for range n {
		s := randomStep(r, letters[r.IntN(len(letters))], enabled)
		for _, option := range favorites {
			if r.IntN(3) > 0 && strings.Contains("AIV", string(s.letter)) {
				s.options = append(s.options, randomItem(r, option))
			}
		}
		steps = append(steps, s)
	}
	return steps
}

func randomItem(r *rand.Rand, letter byte) item {
	v := make(values, 5)
	for i := range v {
		v[i] = r.IntN(pick(r.IntN(5), 1, 1, 3, 6, 16)) // favors the ordinary choices
	}
	return item{letter, v}
}

// randomStep returns a step with a few of the enabled options, which is a bit set of letters.
func randomStep(r *rand.Rand, letter byte, enabled uint32) step {
	s := step{item: randomItem(r, letter)}
	if letter == 'A' || letter == 'I' { // any session, name and mode, so that grants can coexist and conflict
		s.values[0], s.values[1], s.values[2] = r.IntN(4+r.IntN(3)), pick(r.IntN(6), 0, 2, 4, 1, 0, r.IntN(len(names))), r.IntN(len(modes))
	}
	own := strings.Repeat(stepKinds[letter].options, 3) + commonOptions
	for range r.IntN(6) {
		if option := own[r.IntN(len(own))]; enabled>>(option-'a')&1 != 0 && (r.IntN(4) == 0 || !strings.ContainsRune(commonOptions, rune(option))) {
			s.options = append(s.options, randomItem(r, option))
		}
	}
	if r.IntN(6) == 0 {
		s.options = append(s.options, randomItem(r, optJoin))
	}
	return s
}

// abbreviations are the steps that the bytes from 128 stand for. Half of the bytes that a mutation inserts are
// therefore whole steps, in the proportions of their weights.
var abbreviations = func() (steps [128]step) {
	var letters []byte
	for letter, kind := range stepKinds {
		letters = append(letters, slices.Repeat([]byte{byte(letter)}, kind.weight)...)
	}
	r := rand.New(rand.NewPCG(0, 2))
	for i := range steps {
		steps[i] = randomStep(r, letters[i*len(letters)/len(steps)], r.Uint32())
	}
	return steps
}()

// shrink removes steps, options and values for as long as keep accepts the result.
func shrink(s script, keep func(script) bool) script {
	for before := ""; before != s.String(); {
		before = s.String()
		for i := len(s.steps) - 1; i >= 0; i-- {
			if shorter := (script{s.tuning, slices.Delete(slices.Clone(s.steps), i, i+1)}); keep(shorter) {
				s = shorter
			}
		}
		text := s.String()
		for i := len(text) - 1; i >= 0; i-- {
			if text[i] == ' ' || text[i] >= 'A' && text[i] <= 'Z' {
				continue
			}
			end := i + 1
			for text[i] >= 'a' && end < len(text) && text[end] >= '0' && text[end] <= '?' { // an option goes with its values
				end++
			}
			if shorter := text[:i] + text[end:]; keep(parse(shorter)) {
				text = shorter
			} else if zero := text[:i] + "0" + text[end:]; text[i] > '0' && text[i] <= '?' && keep(parse(zero)) {
				text = zero
			}
		}
		s = parse(text)
	}
	return s
}
