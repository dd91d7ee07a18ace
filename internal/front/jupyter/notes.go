package jupyter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/tasks"
)

const (
	// notesMark follows the notebook's namespace in the name of the namespace that has its notes. It is no
	// longer than the ending of a numbered namespace.
	notesMark = engineMark + "mem"
	// notesVariable is the variable of that namespace: a string with the JSON of the notes.
	notesVariable = "notes"
	// maxNotedVersions is the number of recent versions that the notes describe. farm keeps fewer.
	maxNotedVersions = 100
	// maxNotedNames is the greatest number of lists, and of namespaces, in the notes.
	maxNotedNames = 4 * maxTargets
)

// notes has the facts about earlier cells that magics depend on. The farm keeps them, so a magic does the
// same in a restarted kernel. They have a namespace of their own, so %undo and %who do not see them.
type notes struct {
	Targets string   `json:"targets,omitempty"` // the last choice of TARGETS
	Named   []string `json:"named,omitempty"`   // the targets so far that have no number
	// Scattered has the TARGETS of each list, until %%px runs in other ones. They are empty if %scatter has
	// not finished.
	Scattered map[string]string `json:"scattered"`
	// Inferred describes the types that %load has declared and the user has not, by variable.
	Inferred map[string]inferredNote `json:"inferred"`
	// Maps has the jobs of %map whose success no kernel has seen, by the variable for their results.
	Maps map[string]mapNote `json:"maps,omitempty"`

	// Created identifies the namespace whose versions the following fields describe.
	Created time.Time `json:"created"`
	// For each version that a cell with magics has created, Before has the version before that cell. For each
	// version that %undo has created, Restored has the version with the same content.
	Before   map[uint64]uint64 `json:"before"`
	Restored map[uint64]uint64 `json:"restored"`
	// InferredBefore has the earlier content of Inferred, for each version at which that has changed.
	InferredBefore map[uint64]map[string]inferredNote `json:"inferredBefore,omitempty"`
	// Remote is the last magic that has changed other namespaces, and RemoteAt the version at that time.
	Remote   string `json:"remote,omitempty"`
	RemoteAt uint64 `json:"remoteAt,omitempty"`
	// RemoteStep has the arguments with which %undo takes that magic back, if it is %%px.
	RemoteStep string `json:"remoteStep,omitempty"`
}

var errDamagedNotes = errors.New("the kernel's notes are damaged")

// readNotes returns the notes of a notebook's namespace. They are empty at first.
func readNotes(ctx context.Context, in *tasks.Namespace) (*notes, error) {
	n := &notes{Scattered: map[string]string{}, Inferred: map[string]inferredNote{}, Maps: map[string]mapNote{}, Before: map[uint64]uint64{}, Restored: map[uint64]uint64{}}
	var text string
	err := in.Get(ctx, notesVariable, &text)
	if errors.Is(err, tasks.ErrNotFound) {
		return n, nil
	} else if err != nil {
		return nil, err
	}
	if json.Unmarshal([]byte(text), n) != nil || n.Scattered == nil || n.Inferred == nil || n.Maps == nil || n.Before == nil || n.Restored == nil {
		return nil, fmt.Errorf("%w; remove the namespace %s", errDamagedNotes, in.Name())
	}
	return n, nil
}

func (r *run) notes(ctx context.Context) (*notes, error) {
	return readNotes(ctx, r.conn.Namespace(r.name+notesMark))
}

// changeNotes reads, changes and stores the notes.
func (r *run) changeNotes(ctx context.Context, change func(*notes)) error {
	n, err := r.notes(ctx)
	if err != nil {
		return err
	}
	change(n)
	n.Named = n.Named[max(len(n.Named)-maxNotedNames, 0):]
	if len(n.Scattered) > maxNotedNames {
		return fmt.Errorf("%w: a notebook can scatter %d different lists; %%reset forgets them", tasks.ErrLimit, maxNotedNames)
	}
	if len(n.Maps) > maxNotedMaps {
		return fmt.Errorf("%w: a notebook can have %d unfinished jobs of %%map; %%reset ends them", tasks.ErrLimit, maxNotedMaps)
	}
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return r.conn.Namespace(r.name+notesMark).Set(ctx, notesVariable, string(text))
}

// keepVersionsOf forgets old versions, and all versions of a removed namespace with the same name.
func (n *notes) keepVersionsOf(info *tasks.NamespaceInfo) {
	other := !n.Created.Equal(info.Created)
	stale := func(version, _ uint64) bool { return other || version+maxNotedVersions < info.Version }
	maps.DeleteFunc(n.Before, stale)
	maps.DeleteFunc(n.Restored, stale)
	maps.DeleteFunc(n.InferredBefore, func(version uint64, _ map[string]inferredNote) bool { return stale(version, 0) })
	if other {
		n.Created, n.Remote = info.Created, ""
	}
}

// setInferred replaces Inferred from the newest version of the namespace on.
func (n *notes) setInferred(version uint64, inferred map[string]inferredNote) {
	if maps.Equal(n.Inferred, inferred) {
		return
	}
	if n.InferredBefore == nil {
		n.InferredBefore = map[uint64]map[string]inferredNote{}
	}
	if n.InferredBefore[version] == nil {
		n.InferredBefore[version] = n.Inferred
	}
	n.Inferred = inferred
}

// inferredAt returns the content that Inferred had at a recent version.
func (n *notes) inferredAt(version uint64) map[string]inferredNote {
	for _, changed := range slices.Sorted(maps.Keys(n.InferredBefore)) {
		if changed > version {
			return n.InferredBefore[changed]
		}
	}
	return n.Inferred
}
