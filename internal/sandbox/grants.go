package sandbox

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"farm/internal/sandbox/confine"
	"farm/internal/work/kinds"
)

// MaxGrants is the greatest number of grants of a worker.
const MaxGrants = 32

// Grants has the access beyond private folders that a worker offers, or that a task has asked for.
// The values are the real paths of the folders, and empty for the network.
type Grants map[kinds.Grant]string

// ParseGrants reads the values of the flag --grant: "network", "read:NAME=DIR" and
// "write:NAME=DIR". The folders must exist.
func ParseGrants(texts []string) (Grants, error) {
	if len(texts) > MaxGrants {
		return nil, fmt.Errorf("the worker has %d grants; the limit is %d", len(texts), MaxGrants)
	}
	grants := Grants{}
	for _, text := range texts {
		name, dir, hasDir := strings.Cut(text, "=")
		grant, err := kinds.ParseGrant(name)
		needsDir := grant.Access != kinds.Network
		switch {
		case hasDir != needsDir, hasDir && dir == "": // this hint takes precedence over err
			return nil, fmt.Errorf("invalid grant %.200q: use network, read:NAME=FOLDER or write:NAME=FOLDER", text)
		case err != nil:
			return nil, err
		case hasDir && grants.Links()[grant.Folder] != "":
			return nil, fmt.Errorf("two grants have the name %s: keep one; a folder for writing can also be read", grant.Folder)
		case hasDir:
			if st, err := os.Stat(dir); err != nil {
				return nil, fmt.Errorf("grant %s: %w", grant, err)
			} else if !st.IsDir() {
				return nil, fmt.Errorf("grant %s: %s is not a folder", grant, dir)
			}
			dir = realPath(dir)
		}
		grants[grant] = dir
	}
	return grants, nil
}

// Capabilities returns the sorted capabilities of a worker with these grants.
func (gs Grants) Capabilities() []string {
	var list []string
	for g := range gs {
		list = append(list, g.Offered()...)
	}
	slices.Sort(list)
	return list
}

// Select returns the grants that a task has asked for. needs has their names from the task's
// assignment (api.Assign.Grants).
func (gs Grants) Select(needs []string) (Grants, error) {
	if len(needs) == 0 {
		return nil, nil
	}
	chosen := Grants{}
	for _, need := range needs {
		g, _ := kinds.GrantOf(need) // an invalid name gives the zero grant, which no worker has
		dir, ok := gs[g]
		if !ok && g.Access == kinds.Read { // a folder for writing can also be read
			dir, ok = gs[kinds.Grant{Access: kinds.Write, Folder: g.Folder}]
		}
		if !ok {
			return nil, fmt.Errorf("the task needs %.100s, which this worker lacks", need)
		}
		chosen[g] = dir
	}
	return chosen, nil
}

// Links returns the paths of the granted folders by the names of their grants.
func (gs Grants) Links() map[string]string {
	if len(gs) == 0 {
		return nil
	}
	links := map[string]string{}
	for g, dir := range gs {
		if g.Access != kinds.Network {
			links[g.Folder] = dir
		}
	}
	return links
}

// folders returns the sorted paths of the grants with this access.
func (gs Grants) folders(access kinds.Access) (paths []string) {
	for g, dir := range gs {
		if g.Access == access {
			paths = append(paths, dir)
		}
	}
	slices.Sort(paths)
	return paths
}

// access returns the access of a command that has asked for some of these grants. A folder is
// read-only if the worker offers it for reading or the command has asked to read it, unless it lies
// in a folder that the command has asked to write.
func (gs Grants) access(privateFolders []string, asked Grants) confine.Access {
	read, write := asked.folders(kinds.Read), asked.folders(kinds.Write)
	a := confine.Access{Own: privateFolders, Granted: slices.Concat(read, write), Writable: write}
	for _, dir := range slices.Concat(gs.folders(kinds.Read), read) {
		dir = realPath(dir) // the operator may have put a link in its place
		if !withinAny(dir, write) && !slices.Contains(a.ReadOnly, dir) {
			a.ReadOnly = append(a.ReadOnly, dir)
		}
	}
	return a
}

// CheckNesting returns an error if a folder for reading lies in one for writing. The sandbox of
// commands cannot provide both.
func (gs Grants) CheckNesting() error {
	for _, read := range gs.folders(kinds.Read) {
		for _, write := range gs.folders(kinds.Write) {
			if confine.Within(read, write) {
				return fmt.Errorf("the granted folder %s cannot be read-only for commands, because they can write to %s: grant folders beside each other", read, write)
			}
		}
	}
	return nil
}

// CheckPlain returns an error if one of the grants needs the sandbox.
func (gs Grants) CheckPlain() error {
	for _, name := range slices.Sorted(maps.Keys(gs.Links())) {
		if dir, ok := gs[kinds.Grant{Access: kinds.Read, Folder: name}]; ok {
			return fmt.Errorf("the granted folder %s cannot be read-only without the sandbox: use --grant write:%[1]s=%s, and protect it with its permissions", name, dir)
		}
	}
	return nil
}

// CheckApart returns an error if a granted folder contains one of the paths, or lies in it. A
// folder for writing must not contain this binary either.
func (gs Grants) CheckApart(private []string) error {
	links := gs.Links()
	for _, name := range slices.Sorted(maps.Keys(links)) {
		for _, path := range private {
			dir := links[name]
			path = realPath(path)
			if confine.Within(dir, path) || confine.Within(path, dir) {
				return fmt.Errorf("the granted folder %s (%s) overlaps %s, which farm keeps from tasks: grant a folder beside it", name, dir, path)
			}
		}
	}
	binary, _ := os.Executable() // empty after an error
	for g, dir := range gs {
		if g.Access == kinds.Write && binary != "" && confine.Within(realPath(binary), dir) {
			return fmt.Errorf("the granted folder %s (%s) contains farm's binary, which tasks could replace: grant a folder beside it", g.Folder, dir)
		}
	}
	return nil
}
