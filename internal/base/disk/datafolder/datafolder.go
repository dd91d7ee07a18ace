// Package datafolder recognizes the folders in which farms keep their data and keys, so that the
// files of jobs stay out of them. For that it looks only at names, and never opens a file.
//
// It also finds the folder of a local farm, and the farm that runs in it.
package datafolder

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Local is the usual name of the folder of a local farm.
const Local = ".farm"

// HasLocalName reports whether a name stands for Local, also on a disk that ignores case.
func HasLocalName(name string) bool { return strings.EqualFold(name, Local) }

func hasEntry(dir, name string) bool {
	_, err := os.Lstat(dir + string(filepath.Separator) + name)
	return err == nil
}

// OfNode reports whether a folder has the data of a node.
func OfNode(dir string) bool { return hasEntry(dir, "node.json") && hasEntry(dir, "LOCK") }

// hasFirstNode reports whether a folder has the first node of a local or embedded farm.
func hasFirstNode(dir string) bool { return OfNode(dir + string(filepath.Separator) + "n1") }

// OfLocalFarm reports whether a folder is that of a local or embedded farm, whatever its name is.
func OfLocalFarm(dir string) bool {
	if !hasFirstNode(dir) {
		return false
	}
	return hasEntry(dir, "nodes.json") || hasEntry(dir, "embedded.json")
}

// localEntries are the entries of a local or embedded farm besides those of its nodes.
var localEntries = []string{"secret", "running", "lock", "users", "nodes.json", "cluster.json", "embedded.json"}

// Uses reports whether a local or embedded farm in a folder uses a name there. Such a folder can
// have other files too.
func Uses(dir, name string) bool {
	name = strings.ToLower(name)
	// The nodes have the folders n1, n2 and so on, and the logs n1.log, n2.log and so on.
	number, prefixed := strings.CutPrefix(strings.TrimSuffix(name, ".log"), "n")
	ofNode := prefixed && number != "" && strings.Trim(number, "0123456789") == ""
	if !ofNode && !slices.Contains(localEntries, name) {
		return false
	}
	return hasFirstNode(dir)
}
