package bundle

import (
	"hash/maphash"
	"path"
	"slices"
	"strings"

	"farm/internal/base/disk/datafolder"
)

// The bundles of many inputs share one tree of names. The first input that creates a name keeps it,
// and a later file with the same content is that file. Any other later use of the name is a
// conflict, and moves below ConflictFolder. The same bundles in the same order therefore always
// give the same tree.

// The folders at the top of the tree that farm fills itself. Each has a folder for each Origin.
const (
	ConflictFolder = "farm-conflicts"
	FailedFolder   = "farm-failed"
)

// Each Origin.Folder begins with one of these texts. Other names in ConflictFolder and FailedFolder
// are free for inputs.
const (
	InputPrefix = "input-"
	TaskPrefix  = "task-"
)

// Origin is the input or task that has created a bundle.
type Origin struct {
	Text      string // for messages, as in `input 3 ("a.jpg")`
	Folder    string // its own folder in ConflictFolder and FailedFolder
	Task, Job string // their IDs, for the files that Sent has recorded; can be empty
	Failed    bool   // its files are no results, and belong below FailedFolder
	Reused    bool   // it has the result of an earlier task
	// Replaces lets its files replace earlier files with their names, as a later round of a loop
	// does.
	Replaces bool
}

// Conflict is an entry that cannot have its own name.
type Conflict struct {
	Origin   Origin
	Name     string // in its bundle
	Holder   string // Origin.Text of the input that has the name; empty if farm reserves the name
	Existing bool   // a file of the user has the name, and Holder is empty
}

// Path returns the name that the entry gets instead.
func (c Conflict) Path() string { return path.Join(ConflictFolder, c.Origin.Folder, c.Name) }

// Delivery describes the files that a destination has received.
type Delivery struct {
	Files, Bytes int64
	Conflicts    []Conflict
}

func (d *Delivery) count(e Entry) {
	if e.Kind != Folder {
		d.Files++
		d.Bytes += e.Size
	}
}

// contentSum is the hash of the content of a file. It is only valid in this process.
type contentSum uint64

// sumSeed is secret, so no input can make two contents with the same sum.
var sumSeed = maphash.MakeSeed()

func newSum() *maphash.Hash {
	h := &maphash.Hash{}
	h.SetSeed(sumSeed)
	return h
}

// claim is the use of a name by an input.
type claim struct {
	owner  string // Origin.Text of the input
	folder bool
	sum    contentSum // of a file
}

// places maps each name that is in use to its claim. The folders above a file have claims too.
type places map[string]claim

func isFarmFolder(name string) bool { return name == ConflictFolder || name == FailedFolder }

// isReserved reports whether farm uses a name itself. That includes a folder .farm at any depth,
// which farm would mistake for the folder of a local farm.
func isReserved(name string) bool {
	parts := strings.Split(name, "/")
	if slices.ContainsFunc(parts, datafolder.HasLocalName) {
		return true
	}
	if !isFarmFolder(parts[0]) {
		return false
	}
	return len(parts) == 1 || strings.HasPrefix(parts[1], InputPrefix) || strings.HasPrefix(parts[1], TaskPrefix)
}

// owner returns the claim that is in the way of an entry, if one is found. sameName is true if both
// are files with the same name. Otherwise a file clashes with a folder, or the name is reserved.
func (p places) owner(e Entry) (c claim, sameName, found bool) {
	if isReserved(e.Name) {
		return claim{}, false, true
	}
	for parent := range Parents(e.Name) {
		if c, found := p[parent]; found && !c.folder {
			return c, false, true
		}
	}
	c, found = p[e.Name]
	if c.folder && e.Kind == Folder { // inputs can share a folder
		return claim{}, false, false
	}
	sameName = found && !c.folder && e.Kind != Folder
	return c, sameName, found
}

// claim gives an origin the name of an entry that has no owner.
func (p places) claim(origin Origin, e Entry, sum contentSum) {
	for parent := range Parents(e.Name) {
		if _, found := p[parent]; !found {
			p[parent] = claim{owner: origin.Text, folder: true}
		}
	}
	if _, found := p[e.Name]; !found {
		p[e.Name] = claim{owner: origin.Text, folder: e.Kind == Folder, sum: sum}
	}
}

// place returns the name of an entry in the tree, or "" if the tree has that file already. If the
// name is taken, it records the conflict in the delivery, unless Origin.Replaces lets a file take
// the place of the earlier file. The entries of a failed origin go below FailedFolder.
func (p places) place(origin Origin, e Entry, sum contentSum, delivery *Delivery) string {
	if origin.Failed {
		return path.Join(FailedFolder, origin.Folder, e.Name)
	}
	earlier, sameName, isTaken := p.owner(e)
	switch {
	case !isTaken:
		p.claim(origin, e, sum)
		return e.Name
	case sameName && earlier.sum == sum && !origin.Replaces:
		return ""
	case sameName && origin.Replaces:
		p[e.Name] = claim{owner: origin.Text, sum: sum}
		return e.Name
	}
	return delivery.divert(Conflict{Origin: origin, Name: e.Name, Holder: earlier.owner})
}

// divert adds a conflict, and returns its path.
func (d *Delivery) divert(c Conflict) string {
	d.Conflicts = append(d.Conflicts, c)
	return c.Path()
}
