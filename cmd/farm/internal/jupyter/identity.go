package jupyter

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"farm/cmd/farm/internal/jupyter/catalog"
	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/internal/credential"
	"farm/internal/work/names"
)

// This file decides which namespace belongs to the kernel's notebook.

// maxStem is the number of characters of a notebook's file name in the name of its namespace.
const maxStem = 40

// userName tells the users of a JupyterHub apart, who can have the same paths.
func userName() string { return cmp.Or(os.Getenv("JUPYTERHUB_USER"), os.Getenv("USER")) }

// kernelID identifies a kernel. Jupyter gives a restarted kernel the same key.
func kernelID(config protocol.Config) string {
	hash := sha256.Sum256([]byte("namespace " + config.Key))
	return fmt.Sprintf("%x", hash[:8])
}

// stemOf returns the file name of a notebook as a part of a namespace's name.
func stemOf(path string) string {
	stem := strings.Map(func(r rune) rune {
		if names.Name.Valid(string(r)) {
			return r
		}
		return '-'
	}, strings.TrimSuffix(filepath.Base(path), ".ipynb"))
	return stem[:min(len(stem), maxStem)]
}

// ownName returns the default name of the notebook's namespace, without the prefix. The name
// follows from the path. The catalog can choose another name, for example after a rename.
func ownName(config protocol.Config) string {
	if config.Notebook == "" {
		return "tmp-" + kernelID(config)
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q", userName(), config.Notebook))
	return fmt.Sprintf("%s-%x", stemOf(config.Notebook), hash[:5])
}

// openCatalogEntry looks the notebook up in the user's catalog, and marks its namespaces as used.
func (n *notebook) openCatalogEntry(config protocol.Config) error {
	dir, err := credential.ConfigFolder()
	if err != nil {
		return err
	}
	n.catalog = catalog.In(filepath.Join(dir, "notebooks"), userName())
	if n.temporary {
		return nil
	}
	path := config.Notebook
	// The path is relative to the server's folder, but the kernel runs in the notebook's folder.
	if !filepath.IsAbs(path) {
		if path, err = filepath.Abs(filepath.Base(path)); err != nil {
			return err
		}
	}
	n.entry, err = n.catalog.Open(path, kernelID(config), catalog.Naming{ByPath: ownName(config), Stem: stemOf(path)})
	if err != nil {
		return err
	}
	n.ownNamespace = n.prefix + n.entry.Name()
	if err := n.markUsed(n.ownNamespace); err != nil {
		return err
	}
	// Also mark the namespace that %ns has last chosen, although this kernel has not run that cell.
	return n.markUsed(cmp.Or(n.entry.Memos().Chosen, n.ownNamespace))
}

// markUsed keeps batch runs out of a namespace until the kernel ends.
func (n *notebook) markUsed(name string) error {
	if n.catalog == nil || n.usedMarks[name] != nil {
		return nil
	}
	mark, err := n.catalog.MarkUsed(name)
	if err == nil {
		n.usedMarks[name] = mark
	}
	return err
}

// followFile records a save or a rename of the notebook. It is safe for concurrent use.
func (n *notebook) followFile() error {
	if n.entry == nil {
		return nil
	}
	return n.entry.Follow()
}

// localFarm returns the folder of the local farm in which the notebook has run, or "".
func (n *notebook) localFarm() string {
	if n.entry == nil {
		return ""
	}
	return n.entry.Memos().Farm
}

// completeEntry completes the notebook's entry in the catalog with the facts that need a
// connection. localFarm is the folder of the local farm, or "".
//
// A new, blank notebook can have the path of a deleted one. If its namespace is older than its
// file, the values belong to that earlier notebook, so the new notebook gets another namespace.
func (r *run) completeEntry(localFarm string) error {
	if r.entry == nil {
		return nil
	}
	memos := r.entry.Memos()
	// BlankAt is the time at which the notebook was saved empty, until this check has been made.
	if !memos.BlankAt.IsZero() && r.currentNamespace == r.ownNamespace {
		info, err := r.namespaceInfo(r.workCtx)
		if err != nil {
			return err
		}
		exists := info.Version > 0
		if exists && info.Created.Before(memos.BlankAt) {
			if err := r.entry.Rename(); err != nil {
				return err
			}
			r.ownNamespace = r.prefix + r.entry.Name()
			r.currentNamespace = r.ownNamespace
		}
		memos.BlankAt = time.Time{}
	}
	memos.Farm = cmp.Or(localFarm, memos.Farm)
	return r.entry.SetMemos(memos)
}

// recordChosen lets the notebook's later kernels know the namespace of %ns.
func (n *notebook) recordChosen(name string) error {
	if n.entry == nil {
		return nil
	}
	memos := n.entry.Memos()
	memos.Chosen = name
	return n.entry.SetMemos(memos)
}
