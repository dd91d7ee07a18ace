package reads

// Limits of the unanswered reads of a farm. One token gets half of each.
const (
	maxReads = 4096
	maxBytes = 128 << 20 // of their arguments, and of the items that were sent for them
)

// One busy object can fill a limit, because no read should be refused while there is room. Beyond
// each limit lies a reserve of half its size, so that the others can still read. There, an object
// or a deployment gets a further read only while its own usage is below the free part of the
// reserve. For objects only the first half of the reserve counts, so the many objects of one
// deployment cannot keep out another deployment.
//
// For example, the object "acct-7" has all 2,048 reads of a token. Its next read is refused, but
// "acct-8" can still have 256 reads, and another deployment then 384.

// usage is an amount of reads and bytes, which counts towards the limits.
type usage struct{ reads, bytes int }

func (u usage) plus(v usage) usage { return usage{reads: u.reads + v.reads, bytes: u.bytes + v.bytes} }

// Multiples of a limit, in quarters.
const (
	plainLimit       = 4
	withHalfReserve  = 5
	withWholeReserve = 6
)

// isBelow reports whether the usage is below a multiple of a limit.
func (u usage) isBelow(quarters int, limit usage) bool {
	return 4*u.reads < quarters*limit.reads && 4*u.bytes < quarters*limit.bytes
}

// owners has the accounts to which a read is charged.
type owners struct{ token, deployment, object string }

// usageByOwner has the usage of each owner with unanswered reads.
type usageByOwner map[string]usage

func (m usageByOwner) add(owner string, change usage) {
	if sum := m[owner].plus(change); sum.reads > 0 {
		m[owner] = sum
	} else {
		delete(m, owner)
	}
}

// allowance counts the unanswered reads.
type allowance struct {
	total                           usage
	byToken, byDeployment, byObject usageByOwner
}

func newAllowance() allowance {
	return allowance{byToken: usageByOwner{}, byDeployment: usageByOwner{}, byObject: usageByOwner{}}
}

// admits reports whether the owners can have a further read.
func (a *allowance) admits(o owners) bool {
	hasRoom := func(used, limit usage) bool {
		fitsObject := used.plus(a.byObject[o.object]).isBelow(withHalfReserve, limit)
		fitsDeployment := used.plus(a.byDeployment[o.deployment]).isBelow(withWholeReserve, limit)
		return used.isBelow(plainLimit, limit) || fitsObject || fitsDeployment
	}
	farmLimit := usage{reads: maxReads, bytes: maxBytes}
	tokenLimit := usage{reads: maxReads / 2, bytes: maxBytes / 2}
	return hasRoom(a.total, farmLimit) && hasRoom(a.byToken[o.token], tokenLimit)
}

// replace exchanges the old usage of one read for its new usage.
func (a *allowance) replace(o owners, oldUse, newUse usage) {
	change := usage{reads: newUse.reads - oldUse.reads, bytes: newUse.bytes - oldUse.bytes}
	a.total = a.total.plus(change)
	a.byToken.add(o.token, change)
	a.byDeployment.add(o.deployment, change)
	a.byObject.add(o.object, change)
}
