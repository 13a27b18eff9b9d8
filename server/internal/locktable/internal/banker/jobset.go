package banker

// MaxJobs is the capacity of a Summary.
const MaxJobs = 9 * 64

// jobSet is a bit set of jobs.
type jobSet [MaxJobs / 64]uint64

func (s *jobSet) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s *jobSet) remove(i int)   { s[i/64] &^= 1 << (i % 64) }
func (s *jobSet) has(i int) bool { return s[i/64]&(1<<(i%64)) != 0 }

func (s *jobSet) addAll(other *jobSet) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (s *jobSet) hasAll(other *jobSet) bool {
	for i := range s {
		if other[i]&^s[i] != 0 {
			return false
		}
	}
	return true
}
