package attempts

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
	"farm/internal/work/resources"
	"farm/internal/work/warning"
)

// A process loads a large variable only when code needs it, which can be many tasks after the event
// that has made the load necessary. So the namespace remembers that event for each variable, and a
// warning about a slow load can name its cause.

// variableLoad is what a worker knows about the loads of a large variable.
type variableLoad struct {
	cause changes.Cause // of the next load; empty if a process should have the value
	took  time.Duration // for the last load
}

// Unload records why no process has the items with these keys, or all large variables if there are
// no keys. An earlier cause stays until its variable is loaded.
func (ns *CachedNamespace) Unload(cause changes.Cause, keys ...string) {
	if len(keys) == 0 {
		keys = slices.Collect(maps.Keys(ns.Large))
	}
	for _, key := range keys {
		load := ns.loads[key]
		load.cause = cmp.Or(load.cause, cause)
		ns.putLoad(key, load)
	}
}

// Loaded records that a process has loaded a large variable, and returns the cause.
func (ns *CachedNamespace) Loaded(key string, took time.Duration) changes.Cause {
	cause := cmp.Or(ns.loads[key].cause, changes.Decoded)
	if ns.Large[key] != nil {
		ns.putLoad(key, variableLoad{took: took})
	}
	return cause
}

// moveTime estimates the time that another worker needs to load the namespace. Its size tells only
// the time of the transfer and of plain lists: maps and small objects take up to a hundred times as
// long. So the measured loads count too.
func (ns *CachedNamespace) moveTime() time.Duration {
	total := time.Duration(resources.MoveCost(ns.ItemBytes))
	for key := range ns.Large {
		total += ns.loads[key].took
	}
	return total
}

func (ns *CachedNamespace) putLoad(key string, load variableLoad) {
	if ns.loads == nil {
		ns.loads = map[string]variableLoad{}
	}
	ns.loads[key] = load
}

// recordArrival records the cause for the large items that the leader has sent with an assignment
// of the given epoch.
func (ns *CachedNamespace) recordArrival(load *api.Load, epoch uint64) {
	cause := warning.SlowChanged
	switch {
	case ns.Epoch != 0 && ns.Epoch != epoch: // it was here before, and then had another home worker
		cause = warning.SlowMoved
	case load.Since == 0: // the leader has sent the whole namespace
		cause = warning.SlowArrived
	}
	for _, item := range load.Items {
		if item.Parts != nil || IsLarge(item.Key, len(item.Value)) {
			ns.Unload(cause, item.Key)
		}
	}
}
