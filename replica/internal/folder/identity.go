package folder

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"farm/fsm"
	"farm/internal/base/disk"
	"farm/scheduler/record"
)

// identity is the content of node.json in the data folder.
type identity struct {
	Format   int    `json:"format"`
	ID       string `json:"id"`
	Instance string `json:"instance"` // random number of the data folder
	Starts   Starts `json:"starts,omitzero"`
}

// Starts holds the newest starts of the node. The replicated state records them too, so that a node
// can detect an outdated copy of its folder.
type Starts struct {
	Recorded record.Start `json:"recorded"`
	Pending  record.Start `json:"pending,omitzero"` // start that the state may not have recorded yet
}

const (
	identityFormat = 1
	instanceSize   = 16 // bytes
)

func identityPath(dir string) string { return filepath.Join(dir, "node.json") }

// readIdentity returns the identity in a data folder. If there is none, the error is
// fs.ErrNotExist.
func readIdentity(dir string) (me identity, err error) {
	if err := checkRestored(dir); err != nil {
		return me, err
	}
	path := identityPath(dir)
	b, err := os.ReadFile(path)
	if err != nil {
		return me, err
	}
	if err := json.Unmarshal(b, &me); err != nil || !record.ValidName(me.ID) {
		return me, fmt.Errorf("%s is damaged: it should contain {\"format\":1,\"id\":\"…\"}", path)
	}
	if me.Format > identityFormat {
		return me, fmt.Errorf("%w: %s has format %d, this farm knows up to %d", fsm.ErrNewerFormat, path, me.Format, identityFormat)
	}
	return me, nil
}

// IsNew reports whether no node has used a data folder, which need not exist.
func IsNew(dir string) bool {
	_, err := readIdentity(dir)
	return errors.Is(err, fs.ErrNotExist)
}

// readUsedIdentity is readIdentity for a folder that must have one. The error can be ErrNoNode.
func readUsedIdentity(dir string) (identity, error) {
	me, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return me, fmt.Errorf("%w: %w", ErrNoNode, err)
	}
	return me, err
}

// Outdated reports whether the node has started from another copy of the folder, given its newest
// start in the replicated state.
func (s Starts) Outdated(newest record.Start) bool {
	known := max(s.Recorded.Number, s.Pending.Number)
	isOwn := newest == s.Recorded || newest == s.Pending
	return newest.Number > known || (newest.Number == known && !isOwn)
}

// loadIdentity returns the identity in a data folder. If there is none, it creates one with the
// given ID, or with a random ID.
func loadIdentity(dir, id string) (identity, error) {
	me, err := readIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		me = newIdentity(id)
	case err != nil:
		return me, err
	case id != "" && id != me.ID:
		return me, fmt.Errorf("%w: %s is the folder of node %s, not %s", ErrNodeID, dir, me.ID, id)
	case me.Instance == "": // the folder was created before instances existed
		me.Instance = randomHex(instanceSize)
	default:
		return me, nil
	}
	return me, writeIdentity(identityPath(dir), me)
}

// newIdentity returns the identity of a new data folder. If id is empty, the ID is random.
func newIdentity(id string) identity {
	if id == "" {
		id = "n-" + randomHex(4)
	}
	return identity{Format: identityFormat, ID: id, Instance: randomHex(instanceSize)}
}

// writeIdentity replaces the file at path.
func writeIdentity(path string, me identity) error {
	b, err := json.Marshal(me)
	if err != nil {
		return err
	}
	return disk.WriteSynced(path, append(b, '\n'))
}

func randomHex(n int) string {
	b := make([]byte, n)
	rand.Read(b)
	return hex.EncodeToString(b)
}
