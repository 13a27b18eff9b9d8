package cmdutil

// The locks of a partition group are named after it (HF-11.42).
const (
	GroupMembersSuffix = "/members" // a semaphore with one permit for each partition
	GroupPartsSuffix   = "/parts"   // the parent of the partitions' locks
)
