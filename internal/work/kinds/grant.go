package kinds

import (
	"fmt"
	"slices"
	"strings"
)

// grantPrefix begins the capability of a grant.
const grantPrefix = "grant:"

// MaxFolderName is the greatest length of the name of a granted folder, in bytes.
const MaxFolderName = 64

// Access is the thing that a grant permits.
type Access string

// The kinds of access.
const (
	Network Access = "network" // to use the worker's network
	Read    Access = "read"    // to read a folder
	Write   Access = "write"   // to read and change a folder
)

// Grant is something outside the private folder of a task, which a worker offers and the task asks
// for.
type Grant struct {
	Access Access
	Folder string // name under which the folder appears in the private folder; empty for Network
}

// ParseGrant parses "network", "read:NAME" or "write:NAME".
func ParseGrant(text string) (Grant, error) {
	access, folder, hasFolder := strings.Cut(text, ":")
	g := Grant{Access: Access(access), Folder: folder}
	switch {
	case g.Access == Network && !hasFolder:
		return g, nil
	case (g.Access != Read && g.Access != Write) || !hasFolder:
		return Grant{}, fmt.Errorf("invalid grant %.100q: use network, read:NAME or write:NAME", text)
	case !validFolderName(folder):
		return Grant{}, fmt.Errorf("invalid folder name %.100q in a grant: use 1 to %d letters, digits, '.', '_' and '-', and begin with a letter or digit",
			folder, MaxFolderName)
	}
	return g, nil
}

func validFolderName(name string) bool {
	for i, r := range name {
		isMark := i > 0 && strings.ContainsRune("._-", r)
		if !isAlphanumeric(r) && !isMark {
			return false
		}
	}
	return name != "" && len(name) <= MaxFolderName
}

func isAlphanumeric(r rune) bool {
	return (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9')
}

// String returns the text that ParseGrant reads.
func (g Grant) String() string {
	if g.Access == Network {
		return string(Network)
	}
	return string(g.Access) + ":" + g.Folder
}

// Capability returns the capability that a task with the grant needs.
func (g Grant) Capability() string { return grantPrefix + g.String() }

// Offered returns the capabilities of a worker that offers the grant. A folder for writing can also
// be read.
func (g Grant) Offered() []string {
	if g.Access == Write {
		return []string{Grant{Access: Read, Folder: g.Folder}.Capability(), g.Capability()}
	}
	return []string{g.Capability()}
}

// GrantOf returns the grant if a capability names a valid one.
func GrantOf(capability string) (g Grant, ok bool) {
	text, ok := strings.CutPrefix(capability, grantPrefix)
	if !ok {
		return Grant{}, false
	}
	g, err := ParseGrant(text)
	return g, err == nil
}

// IsGrant reports whether a capability has the prefix of grants.
func IsGrant(capability string) bool { return strings.HasPrefix(capability, grantPrefix) }

// GrantsIn returns the capabilities of a list for which IsGrant holds.
func GrantsIn(capabilities []string) []string {
	var list []string
	for _, c := range capabilities {
		if IsGrant(c) {
			list = append(list, c)
		}
	}
	return list
}

// MayWrite reports whether a list of capabilities has the grant to change a folder.
func MayWrite(capabilities []string) bool {
	return slices.ContainsFunc(capabilities, func(c string) bool {
		g, _ := GrantOf(c)
		return g.Access == Write
	})
}

// AsksToWrite is MayWrite for the grants that a task asks for.
func AsksToWrite(texts []string) bool {
	needs, _ := GrantNeeds(texts) // a task with an invalid grant never runs
	return MayWrite(needs)
}

// GrantNeeds converts the grants that a task asks for to sorted capabilities. If the task asks to
// read and to write a folder, the result has only the capability for writing.
func GrantNeeds(texts []string) ([]string, error) {
	var needs []string
	for _, text := range texts {
		g, err := ParseGrant(text)
		if err != nil {
			return nil, err
		}
		isImplied := g.Access == Read && slices.Contains(texts, Grant{Access: Write, Folder: g.Folder}.String())
		if !isImplied {
			needs = append(needs, g.Capability())
		}
	}
	slices.Sort(needs)
	return slices.Compact(needs), nil
}
