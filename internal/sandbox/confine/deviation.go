package confine

// Deviations is a set of ways in which a Broker has answered differently from the kernel. Many
// tools ignore such answers, so only the Broker knows of them.
type Deviations uint8

// The bits of Deviations.
const (
	RefusedChange Deviations = 1 << iota // of a protected file
	RefusedOwner                         // that root could have given to a file
	KeptOwner                            // of a file, although the call has succeeded; see Broker.IsPrivate
	DroppedSetID                         // the mode of a file lacks the bit setuid or setgid
	OtherOwner                           // a call has named another user or group, which fails in the user namespace of CoverAttr
	UnreadCall                           // the system keeps the Broker from reading the arguments of a call
)
