package credential

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
)

// A user's tokens are in files that are named after the address of a node:
//
//	~/.config/farm/logins/ADDRESS    written by "farm login"
//	~/.config/farm/running/ADDRESS   written by a local farm
//	.farm/running/ADDRESS            the same, for users without a home folder
//
// A file of a local farm counts only while the farm holds a lock on it, because another farm may
// use the port later.
const (
	loginsFolder  = "logins"
	runningFolder = "running"
	defaultFile   = "default" // addresses of the newest login
)

// Environment variables that contain a token, and the path of a file with a token.
const (
	TokenVariable = "FARM_TOKEN"
	FileVariable  = "FARM_TOKEN_FILE"
)

// ConfigVariable is the environment variable that replaces ~/.config/farm.
const ConfigVariable = "FARM_CONFIG_DIR"

// ConfigFolder returns the folder in which farm keeps the files of this user. It may not exist.
func ConfigFolder() (string, error) {
	if dir := os.Getenv(ConfigVariable); dir != "" {
		return dir, nil
	}
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "farm"), err
}

// fileName returns the same name for different spellings of an address.
func fileName(addr string) string {
	host, port, _ := net.SplitHostPort(strings.ToLower(strings.TrimSpace(addr)))
	if host == "" || host == "localhost" || host == "0.0.0.0" {
		host = "127.0.0.1"
	}
	return url.PathEscape(host + "_" + port)
}

// Find returns the user's token for the farm at addrs, or nil if there is none. It looks in the
// environment, at the running local farms, and at the logins, in this order.
//
// A variable that is set but empty is probably a mistake in a script. Find returns an error instead
// of a token that comes after it in this order, because that token may have more rights.
func Find(addrs []string) (*Token, error) {
	if t, err := FromEnvironment(); t != nil || err != nil {
		return t, err
	}
	t, err := findStored(addrs)
	emptyErr := cmp.Or(checkNotEmpty(TokenVariable), checkNotEmpty(FileVariable))
	if t != nil && emptyErr != nil {
		return nil, emptyErr
	}
	return t, err
}

// checkNotEmpty returns an error if an environment variable is set but empty.
func checkNotEmpty(variable string) error {
	if value, set := os.LookupEnv(variable); set && value == "" {
		return fmt.Errorf("%s is set but empty: give it a value, or unset it to use your other token for this farm", variable)
	}
	return nil
}

// findStored returns the token of a running local farm or of a login, or nil.
func findStored(addrs []string) (*Token, error) {
	for _, dir := range runningFolders() {
		if t := Announced(dir, addrs); t != nil {
			return t, nil
		}
	}
	return findLogin(addrs)
}

// Announced returns the token that a running local farm of this user has put into dir, or nil.
func Announced(dir string, addrs []string) *Token {
	for _, addr := range addrs {
		if t := readRunning(filepath.Join(dir, runningFolder, fileName(addr))); t != nil {
			return t
		}
	}
	return nil
}

// LocalFolder returns the folder of this user's local farm that runs at one of the addresses. It
// returns "" unless that farm belongs to the working directory or to a folder above it.
func LocalFolder(addrs []string) string {
	for _, dir := range runningFolders() {
		if datafolder.OfLocalFarm(dir) && Announced(dir, addrs) != nil {
			return dir
		}
	}
	return ""
}

// FromEnvironment returns the token that the environment names, or nil.
func FromEnvironment() (*Token, error) {
	sources := []struct {
		variable string
		read     func(string) (Token, error)
	}{{TokenVariable, Parse}, {FileVariable, ReadFile}}
	for _, source := range sources {
		if value := os.Getenv(source.variable); value != "" {
			// An empty FARM_TOKEN must not fall through to FARM_TOKEN_FILE.
			if err := checkNotEmpty(TokenVariable); err != nil {
				return nil, err
			}
			t, err := source.read(value)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", source.variable, err)
			}
			return &t, nil
		}
	}
	return nil, nil
}

// runningFolders returns the folders in which local farms may have announced themselves, the
// nearest first.
//
// The configuration folder comes last. Machines that share a home folder can announce different
// farms there under the same address. With the token of such an unrelated farm, a command could
// silently connect to the wrong farm, whereas the token from the nearest folder makes that
// connection fail.
func runningFolders() (out []string) {
	dir, _ := os.Getwd()
	for previous := ""; dir != previous; previous, dir = dir, filepath.Dir(dir) { // up to the root
		out = append(out, filepath.Join(dir, datafolder.Local))
	}
	if config, err := ConfigFolder(); err == nil {
		out = append(out, config)
	}
	return out
}

// readRunning returns the token in a file of this user that a running farm has locked, or nil.
func readRunning(path string) *Token {
	// O_NONBLOCK, because another user can put a pipe into a parent folder.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	if !disk.OwnerIsCaller(f) || !disk.IsLocked(f) {
		return nil
	}
	t, err := readToken(f, path)
	if err != nil {
		return nil
	}
	return &t
}

// Announce lets this user's programs find the token of the local farm in dir, until the caller
// calls withdraw or ends. It skips folders in which it cannot write.
func Announce(t Token, dir string, addrs []string) (withdraw func()) {
	folders := []string{dir}
	if config, err := ConfigFolder(); err == nil {
		folders = append(folders, config)
	}
	files := map[string]*os.File{}
	for _, folder := range folders {
		for _, addr := range addrs {
			path := filepath.Join(folder, runningFolder, fileName(addr))
			if f, err := writeLocked(path, t); err == nil {
				files[path] = f
			}
		}
	}
	return func() {
		for path, f := range files {
			os.Remove(path)
			_ = f.Close() // releases the lock
		}
	}
}

// writeLocked replaces a file by one that is complete and locked from the beginning.
func writeLocked(path string, t Token) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".tmp-*")
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString(t.Text() + "\n")
	if err := errors.Join(err, disk.TryLock(f, disk.ExclusiveLock), os.Rename(f.Name(), path)); err != nil {
		os.Remove(f.Name())
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// findLogin returns the token that "farm login" has stored for one of the addresses, or nil. For a
// damaged file, it returns the zero token and an error.
func findLogin(addrs []string) (*Token, error) {
	dir, err := ConfigFolder()
	if err != nil {
		return nil, nil //nolint:nilerr // a user without that folder has no logins
	}
	for _, addr := range addrs {
		path := filepath.Join(dir, loginsFolder, fileName(addr))
		if _, err := os.Stat(path); err == nil {
			t, err := ReadFile(path)
			return &t, err
		}
	}
	return nil, nil
}

// WriteFile creates or replaces a file with a token that only this user can read.
func WriteFile(path string, t Token) error { return disk.WriteSynced(path, []byte(t.Text()+"\n")) }

// SaveLogin stores the token of the farm at addrs, and makes that farm the default. It returns the
// folder that has the token.
func SaveLogin(t Token, addrs []string) (string, error) {
	dir, err := ConfigFolder()
	if err != nil {
		return "", err
	}
	logins := filepath.Join(dir, loginsFolder)
	if err := disk.MkdirAllSynced(logins); err != nil {
		return "", err
	}
	for _, addr := range addrs {
		if err := WriteFile(filepath.Join(logins, fileName(addr)), t); err != nil {
			return "", err
		}
	}
	return logins, disk.WriteSynced(filepath.Join(dir, defaultFile), []byte(strings.Join(addrs, "\n")+"\n"))
}

// DefaultFarm returns the addresses of the newest login, or nil if the user has logged out.
func DefaultFarm() []string {
	dir, err := ConfigFolder()
	if err != nil {
		return nil
	}
	b, _ := os.ReadFile(filepath.Join(dir, defaultFile)) // without the file there are no addresses
	addrs := strings.Fields(string(b))
	if t, _ := findLogin(addrs); t == nil {
		return nil
	}
	return addrs
}

// RemoveLogin removes the token of the farm at addrs, also for its other addresses. It returns
// fs.ErrNotExist if there is none.
func RemoveLogin(addrs []string) error {
	token, _ := findLogin(addrs) // a damaged file gives the zero token, so damaged files are removed too
	dir, err := ConfigFolder()
	if token == nil || err != nil {
		return fs.ErrNotExist
	}
	files, err := os.ReadDir(filepath.Join(dir, loginsFolder))
	for _, f := range files {
		path := filepath.Join(dir, loginsFolder, f.Name())
		if t, _ := ReadFile(path); t.Secret == token.Secret {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// OrLogin returns addr. If it is empty and there is no local farm, OrLogin returns the addresses of
// the newest login, with commas. So an empty result stands for the local farm.
func OrLogin(addr string) string {
	if _, local := datafolder.FindLocal(); addr != "" || local {
		return addr
	}
	return strings.Join(DefaultFarm(), ",")
}
