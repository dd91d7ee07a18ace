package confine

// Deviations is a set of ways in which a Broker has answered differently from the kernel. Many
// tools ignore such answers, so only the Broker knows of them.
type Deviations uint8

// The bits of Deviations.
const (
	RefusedChange Deviations = 1 << iota // the change of a protected file was refused
	RefusedOwner                         // root was refused a change of a file's owner
	KeptOwner                            // a chown of a private file has succeeded without an effect
	DroppedSetID                         // the mode of a file lacks the bit setuid or setgid
	OtherOwner                           // a call has named another user or group, which fails in the user namespace of CoverAttr
	UnreadCall                           // the system keeps the Broker from reading the arguments of a call
)
