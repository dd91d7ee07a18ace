package problem

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Caller is a token with the role "call", which can only call deployed objects. A service holds it,
// so nobody would notice that it is about to expire.
type Caller struct {
	Token    string
	Expires  int64 // calendar time, in nanoseconds
	Lifetime time.Duration
}

// callerTokens adds one problem for all tokens of callers that expire soon, because there can be
// thousands.
func (f *finder) callerTokens() {
	var expiring []Caller
	for _, c := range f.Callers {
		isShortLived := c.Lifetime <= ExpiryWarning // it would be a problem from its creation on
		if !isShortLived && c.Expires > f.Now && f.expiresSoon(c.Expires) {
			expiring = append(expiring, c)
		}
	}
	if len(expiring) == 0 {
		return
	}
	first := slices.MinFunc(expiring, func(a, b Caller) int { return cmp.Compare(a.Expires, b.Expires) })
	others := ""
	if len(expiring) > 1 {
		others = fmt.Sprintf(", as the first of %d such tokens", len(expiring))
	}
	// The remedy hands the token's work over. After a mere removal of the token, its successor
	// could not repeat the IDs of earlier calls.
	r := remedy{"When its clients have a new token", "farm token hand-over --to TOKEN " + first.Token}
	f.add(Token, first.Token, r, "the calls with token %s stop when it expires at %s%s", first.Token, formatTime(first.Expires), others)
}
