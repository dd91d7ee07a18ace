package credential

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
)

// A node records where it keeps its data and keys, in the file ~/.config/farm/nodes/HASH. The
// workers of the same user read these memos, also on other hosts with the same home folder, and
// hide those paths from the commands that they run for "farm run". A memo stays when its node
// stops, because the keys stay too.
const memosFolder = "nodes"

const (
	// MaxOtherNodes is the number of nodes of other farms whose data a worker hides. It takes the
	// newest memos.
	MaxOtherNodes = 200
	// memosRereadAfter is the time after which a worker reads the memos again, even if their folder
	// seems unchanged.
	memosRereadAfter = 5 * time.Second
)

// nodeMemo is the content of a memo. Its paths are absolute, and have no symbolic links.
type nodeMemo struct {
	Cluster string   `json:"cluster"`
	Host    string   `json:"host"`
	Data    string   `json:"data"`
	Secrets []string `json:"secrets"`

	file    string
	written time.Time
}

// RegisterNode tells this user's workers about the data folder of a node, and about the other files
// and folders with its keys.
func RegisterNode(cluster, data string, secrets []string) error {
	config, err := ConfigFolder()
	if err != nil {
		return err
	}
	if !mayCreate(config) {
		return fmt.Errorf("%s belongs to another user", config)
	}
	memo := nodeMemo{Cluster: cluster, Data: StoredPath(data)}
	memo.Host, _ = os.Hostname() // only removeOutdated needs it
	// The folder of a local farm has the farm's secret next to the data folders.
	if parent := filepath.Dir(memo.Data); datafolder.OfLocalFarm(parent) {
		secrets = append([]string{parent}, secrets...)
	}
	for _, path := range secrets {
		if stored := StoredPath(path); stored != "" && !slices.Contains(memo.Secrets, stored) {
			memo.Secrets = append(memo.Secrets, stored)
		}
	}
	content, err := json.Marshal(memo)
	if err != nil {
		return err
	}
	dir := filepath.Join(config, memosFolder)
	hash := sha256.Sum256([]byte(memo.Host + "\x00" + memo.Data))
	file := filepath.Join(dir, fmt.Sprintf("%.16x", hash))
	if old, _ := os.ReadFile(file); slices.Equal(old, content) {
		return nil
	}
	removeOutdated(dir, memo.Host)
	return writeMemo(file, content)
}

// mayCreate reports whether a path, or the nearest folder above it that exists, belongs to this
// user. Under sudo, the home folder can be that of another user, who could then no longer log in.
func mayCreate(path string) bool {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path {
		return mayCreate(filepath.Dir(path))
	}
	if err != nil {
		return false
	}
	defer f.Close()
	return disk.OwnerIsCaller(f)
}

// StoredPath returns the absolute path of a regular file or a folder, without symbolic links. It
// returns "" for anything else, such as the pipe from which a token can come.
func StoredPath(path string) string {
	if info, err := os.Stat(path); err != nil || !isFileOrFolder(info) {
		return ""
	}
	path, _ = filepath.Abs(path) // empty after an error
	path, _ = filepath.EvalSymlinks(path)
	return path
}

func isFileOrFolder(info fs.FileInfo) bool { return info.IsDir() || info.Mode().IsRegular() }

// writeMemo replaces a memo as a whole. It does not wait for the disk, because the next start
// writes a lost memo again.
func writeMemo(file string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return disk.ReplaceFile(file, content)
}

// removeOutdated removes the memos of a host whose data folders are gone. It keeps the memos of
// other hosts, whose data folders can be on disks that this host does not see.
func removeOutdated(dir, host string) {
	for _, memo := range readMemos(dir) {
		if memo.Host != host {
			continue
		}
		if _, err := os.Stat(memo.Data); errors.Is(err, fs.ErrNotExist) {
			os.Remove(memo.file)
		}
	}
}

// readMemos returns the memos that can be read, the newest first.
func readMemos(dir string) (memos []nodeMemo) {
	entries, _ := os.ReadDir(dir) // without the folder there are none
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		memo := nodeMemo{file: filepath.Join(dir, e.Name()), written: info.ModTime()}
		if content, err := os.ReadFile(memo.file); err == nil && json.Unmarshal(content, &memo) == nil {
			memos = append(memos, memo)
		}
	}
	slices.SortStableFunc(memos, func(a, b nodeMemo) int { return b.written.Compare(a.written) })
	return memos
}

// NodePaths are the files and folders with the data and the keys of this user's nodes, as far as
// this host has them. Both lists are sorted, and must not be changed.
type NodePaths struct {
	Own    []string // of one farm
	Others []string // of the other farms
}

// NodeMemos reads the memos of this user's nodes when they have changed. The zero value is ready,
// and safe for concurrent use.
type NodeMemos struct {
	mu         sync.Mutex
	dir        string
	cluster    string
	dirModTime time.Time
	readAt     time.Time
	paths      NodePaths
}

// Paths returns the present paths. NodePaths.Own has the paths of the farm with the given ID.
func (m *NodeMemos) Paths(cluster string) NodePaths {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dir == "" {
		config, err := ConfigFolder()
		if err != nil {
			return NodePaths{}
		}
		m.dir = filepath.Join(config, memosFolder)
	}
	info, err := os.Stat(m.dir)
	if err != nil {
		return m.paths
	}
	if cluster != m.cluster || !info.ModTime().Equal(m.dirModTime) || time.Since(m.readAt) > memosRereadAfter {
		m.cluster, m.dirModTime, m.readAt = cluster, info.ModTime(), time.Now()
		m.paths = pathsIn(readMemos(m.dir), cluster)
	}
	return m.paths
}

// pathsIn divides the paths of the memos into those of the given farm and those of other farms.
func pathsIn(memos []nodeMemo, cluster string) (paths NodePaths) {
	otherNodes := 0
	for _, memo := range memos {
		if !datafolder.OfNode(memo.Data) { // it is gone, or on the disk of another host
			continue
		}
		switch {
		case memo.Cluster == cluster:
			paths.Own = append(paths.Own, memo.Data)
			paths.Own = append(paths.Own, memo.Secrets...)
		case otherNodes < MaxOtherNodes:
			otherNodes++
			paths.Others = append(paths.Others, memo.hiddenPaths()...)
		}
	}
	slices.Sort(paths.Own)
	slices.Sort(paths.Others)
	return NodePaths{Own: slices.Compact(paths.Own), Others: slices.Compact(paths.Others)}
}

// hiddenPaths returns the paths of another farm's memo that a worker hides. The folder of a local
// farm can have the user's own files too, unless it is called .farm. Of such a folder, the result
// has only the secret and the tokens.
func (m nodeMemo) hiddenPaths() []string {
	paths := []string{m.Data}
	for _, path := range m.Secrets {
		if path == filepath.Dir(m.Data) && !datafolder.HasLocalName(filepath.Base(path)) {
			paths = append(paths, SecretPath(path), filepath.Join(path, runningFolder))
		} else {
			paths = append(paths, path)
		}
	}
	return paths
}
