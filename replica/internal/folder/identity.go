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
	ID       string `json:"id"`       // of the node
	Instance string `json:"instance"` // random number that identifies the data folder
	Starts   Starts `json:"starts,omitzero"`
}

// Starts holds the newest starts of the node. Each start has a rising number and a random mark, and
// the replicated state records it too. If the state knows a start that the folder does not, the
// node has run from another copy of the folder, and this copy is outdated.
type Starts struct {
	Recorded record.Start `json:"recorded"`         // newest start that the state is known to have
	Pending  record.Start `json:"pending,omitzero"` // start that the state may not have recorded yet
}

// Outdated reports whether the node has started from another copy of the folder, given its newest
// start in the replicated state.
func (s Starts) Outdated(newest record.Start) bool {
	highestOwn := max(s.Recorded.Number, s.Pending.Number)
	isOwn := newest == s.Recorded || newest == s.Pending
	// A start from another copy can have the same number, but it has another mark.
	return newest.Number > highestOwn || (newest.Number == highestOwn && !isOwn)
}

const (
	identityFile   = "node.json"
	identityFormat = 1
	instanceSize   = 16 // bytes
	randomIDSize   = 4  // bytes in the random part of a node ID
)

func identityPath(dir string) string { return filepath.Join(dir, identityFile) }

// readIdentity returns the identity in a data folder. If there is none, the error is
// fs.ErrNotExist.
func readIdentity(dir string) (ident identity, err error) {
	if err := checkRestoreFinished(dir); err != nil {
		return ident, err
	}
	path := identityPath(dir)
	b, err := os.ReadFile(path)
	if err != nil {
		return ident, err
	}
	if err := json.Unmarshal(b, &ident); err != nil || !record.ValidName(ident.ID) {
		return ident, fmt.Errorf("%s is damaged: it should contain {\"format\":1,\"id\":\"…\"}", path)
	}
	if ident.Format > identityFormat {
		return ident, fmt.Errorf("%w: %s has format %d, this farm knows up to %d", fsm.ErrNewerFormat, path, ident.Format, identityFormat)
	}
	return ident, nil
}

// IsNew reports whether no node has used a data folder, which need not exist.
func IsNew(dir string) bool {
	_, err := readIdentity(dir)
	return errors.Is(err, fs.ErrNotExist)
}

// readUsedIdentity is readIdentity for a folder that must have one. The error can be ErrNoNode.
func readUsedIdentity(dir string) (identity, error) {
	ident, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return ident, fmt.Errorf("%w: %w", ErrNoNode, err)
	}
	return ident, err
}

// loadIdentity returns the identity in a data folder. If there is none, it creates one with the
// given ID, or with a random ID.
func loadIdentity(dir, id string) (identity, error) {
	ident, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		ident = newIdentity(id)
		return ident, writeIdentity(identityPath(dir), ident)
	}
	if err != nil {
		return ident, err
	}
	if err := ident.checkNodeID(dir, id); err != nil {
		return ident, err
	}
	if ident.Instance == "" { // the folder comes from a release without instances
		ident.Instance = randomHex(instanceSize)
		return ident, writeIdentity(identityPath(dir), ident)
	}
	return ident, nil
}

// checkNodeID returns ErrNodeID unless id is empty or the ID in the identity of the folder dir.
func (i identity) checkNodeID(dir, id string) error {
	if id != "" && id != i.ID {
		return fmt.Errorf("%w: %s is the folder of node %s, not %s", ErrNodeID, dir, i.ID, id)
	}
	return nil
}

// newIdentity returns the identity of a new data folder. If id is empty, the ID is random.
func newIdentity(id string) identity {
	if id == "" {
		id = "n-" + randomHex(randomIDSize)
	}
	return identity{Format: identityFormat, ID: id, Instance: randomHex(instanceSize)}
}

// writeIdentity replaces the file at path.
func writeIdentity(path string, ident identity) error {
	b, err := json.Marshal(ident)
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
