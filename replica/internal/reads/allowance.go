package reads

// Limits of the unanswered reads of a farm. One token gets half of each.
const (
	maxReads = 4096
	maxBytes = 128 << 20 // of their arguments, and of the items that were sent for them
)

// One busy object can fill a limit, because no read should be refused while there is room. Beyond
// each limit lies a reserve of half its size, so that the others can still read. An object or a
// deployment gets a further read only while its own use is below the free part of the reserve.
// Objects can use only the first half of the reserve, so the many objects of one deployment cannot
// keep out another deployment.
//
// For example, the object "acct-7" has all 2,048 reads of a token. Its next read is refused, but
// "acct-8" can still have 256 reads, and another deployment then 384.

// use is an amount of reads and bytes, which counts towards the limits.
type use struct{ reads, bytes int }

func (u use) plus(v use) use { return use{reads: u.reads + v.reads, bytes: u.bytes + v.bytes} }

// isBelow reports whether the use is below limit*quarters/4.
func (u use) isBelow(quarters int, limit use) bool {
	return 4*u.reads < quarters*limit.reads && 4*u.bytes < quarters*limit.bytes
}

// owners has the accounts to which a read is charged.
type owners struct{ token, deployment, object string }

// uses has the use of each owner with unanswered reads.
type uses map[string]use

func (m uses) add(owner string, change use) {
	if sum := m[owner].plus(change); sum.reads > 0 {
		m[owner] = sum
	} else {
		delete(m, owner)
	}
}

// allowance counts the unanswered reads.
type allowance struct {
	total                           use
	byToken, byDeployment, byObject uses
}

func newAllowance() allowance {
	return allowance{byToken: uses{}, byDeployment: uses{}, byObject: uses{}}
}

// admits reports whether the owners can have a further read.
func (a *allowance) admits(o owners) bool {
	// Four quarters are the limit itself; the fifth and sixth are the reserve.
	hasRoom := func(used, limit use) bool {
		fitsObject := used.plus(a.byObject[o.object]).isBelow(5, limit)
		fitsDeployment := used.plus(a.byDeployment[o.deployment]).isBelow(6, limit)
		return used.isBelow(4, limit) || fitsObject || fitsDeployment
	}
	ofFarm := use{reads: maxReads, bytes: maxBytes}
	ofToken := use{reads: maxReads / 2, bytes: maxBytes / 2}
	return hasRoom(a.total, ofFarm) && hasRoom(a.byToken[o.token], ofToken)
}

// replace exchanges the old use of one read for its new use.
func (a *allowance) replace(o owners, before, now use) {
	change := use{reads: now.reads - before.reads, bytes: now.bytes - before.bytes}
	a.total = a.total.plus(change)
	a.byToken.add(o.token, change)
	a.byDeployment.add(o.deployment, change)
	a.byObject.add(o.object, change)
}
