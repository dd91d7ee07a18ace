package host

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/engine/typeinfo/packages"
	"farm/internal/base/sys/gcpace"
	"farm/internal/run/program/protocol"
	"farm/internal/wire"
	"farm/internal/wire/changes"
	"farm/internal/wire/frame"
	"farm/namespace/value"
)

// state is the receiver of the methods, with the stored form of its fields. The worker knows which units it has.
type state struct {
	*value.Receiver
	gauge   *gcpace.Gauge         // can be nil
	units   map[string]value.Unit // by their first names
	adopted []string              // schema.Binding.New
	bound   int                   // number of types in the last schema
	failed  bool                  // the last call has failed, so the fields can differ from the units
}

func newState(receiver reflect.Type, valueBytes int) (*state, error) {
	r, err := value.NewReceiver(receiver, ownTypes, slices.Concat(packages.Allowed, packages.Gonum), value.CodecLimits{MaxBytes: valueBytes})
	if err != nil {
		return nil, explainField(receiver, err)
	}
	r.Tracker.Notes = noteWhole
	return &state{Receiver: r, gauge: newGauge(), units: map[string]value.Unit{}}, nil
}

// noteWhole tells the worker about a slow step.
func noteWhole(w changes.Whole) {
	if setting.ReadsWhole {
		worker.send(protocol.FrameWhole, w.Append)
	}
}

// noteGlobals tells the codec about the package-level variables. Unless the process is quiet, a goroutine could change
// them, so only their first pointers count.
func (s *state) noteGlobals(quiet bool) {
	for name, pointer := range globals {
		if !strings.Contains(name, ".") {
			s.RefuseGlobal(name, pointer)
		}
	}
	if !quiet {
		for _, name := range slices.Sorted(maps.Keys(globals)) {
			s.WatchGlobal(name, globals[name], false)
		}
		return
	}
	for _, name := range slices.Sorted(maps.Keys(watched)) {
		s.WatchGlobal(name, watched[name], true)
	}
}

// explainField words an error of the codec for the author of a struct.
func explainField(receiver reflect.Type, err error) error {
	if e, ok := errors.AsType[*value.UnserializableError](err); ok {
		const remedy = "store plain data, or wrap it in a struct that has the methods MarshalBinary and UnmarshalBinary, in a field with " +
			"the tag `farm:\"binary\"`. Only a cache that your code rebuilds can have the tag `farm:\"-\"`, which discards the value"
		return fmt.Errorf("%s.%s%s cannot be kept: it is %s: %s", receiver.Name(), e.Variable, e.Path, e.Reason, remedy)
	}
	return fmt.Errorf("a field of %s cannot be kept: %w: divide the data among more namespaces", receiver.Name(), err)
}

// load gives the fields the values of the namespace. After an error the process must end.
func (s *state) load(isCurrent bool) error {
	if isCurrent && !s.failed {
		return nil
	}
	stale := map[string]bool{}
	if s.failed {
		unchanged := s.Tracker.Unchanged(s.Codec, s.Roots)
		for _, root := range s.Roots {
			stale[root.Name] = !slices.Contains(unchanged, root.Name)
		}
	}
	if !isCurrent {
		s.bind()
		for s.receive(stale) {
		}
	}
	if len(stale) == 0 && !s.failed {
		return nil
	}
	return s.decode(stale)
}

// bind lets the worker declare the fields in the namespace. The worker ends the process if that fails.
func (s *state) bind() {
	description := s.Schema()
	text, _ := json.Marshal(description) // it has only strings
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	reply, err := worker.call(protocol.FrameBind, func(b []byte) []byte { return append(b, text...) })
	if err != nil {
		lost(err)
	}
	s.adopted, s.bound = frame.ReadStrings(wire.NewReader(reply)), len(description.Types)
}

// receive takes the next changed field from the worker, and reports whether there was one. It marks the fields of the
// old and of the new unit as stale.
func (s *state) receive(stale map[string]bool) bool {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	reply, err := worker.call(protocol.FrameLoad, emptyBody)
	if err == nil && len(reply) == 0 {
		return false
	}
	f, err := protocol.ReadField(reply)
	if err != nil {
		lost(err)
	}
	for _, name := range slices.Concat([]string{f.Name}, s.units[f.Name].Names, f.Unit) {
		stale[name] = true
		s.Tracker.Forget(name)
	}
	delete(s.units, f.Name)
	if len(f.Unit) > 0 {
		s.units[f.Name] = value.Unit{Names: f.Unit, Data: make([]byte, f.Size)}
		if _, err := io.ReadFull(worker.in, s.units[f.Name].Data); err != nil {
			lost(err)
		}
	}
	return true
}

// decode sets the stale fields from their units. It empties all caches, because these can depend on any field.
func (s *state) decode(stale map[string]bool) error {
	all := !s.ClearCaches()
	var units []value.Unit
	for _, root := range s.Roots {
		if !all && !stale[root.Name] {
			continue
		}
		s.Tracker.Forget(root.Name)
		root.Value.SetZero()
		if u, isOwner := s.units[root.Name]; isOwner {
			units = append(units, u)
		}
	}
	for _, u := range units {
		s.gauge.BeforeLoading(len(u.Data))
		began := time.Now()
		if err := s.Decode(u, slices.Contains(s.adopted, u.Names[0])); err != nil {
			const remedy = "keep the old field beside a new one, or discard its value with the type struct{} and the tag `farm:\"-\"`, " +
				"or convert the variable in a cell"
			return fmt.Errorf("the stored value of %s does not fit %s: %w; %s", strings.Join(u.Names, ", "), s.Pointer.Type().Elem().Name(), err, remedy)
		}
		s.Tracker.Notes.Decoded(u.Names[0], len(u.Data), began)
	}
	return nil
}

// store sends the changed fields to the worker. After an error it has sent nothing.
func (s *state) store() error {
	s.gauge.BeforeStoring()
	if err := s.Tracker.Encode(s.Codec, s.Roots, s.storeUnit); err != nil {
		return explainField(s.Pointer.Type().Elem(), err)
	}
	if len(s.Schema().Types) > s.bound {
		s.bind()
	}
	for _, text := range s.TakeWarnings() {
		fmt.Fprintln(os.Stderr, "warning:", text)
	}
	return nil
}

// storeUnit sends a unit if it has changed. See value.Tracker.Encode.
func (s *state) storeUnit(u value.Unit, patch changes.Patch) []byte {
	change := protocol.Change{Unit: u.Names, Patch: patch}
	switch old := s.units[u.Names[0]]; {
	case len(patch) > 0:
		u.Data = patch.Overwrite(slices.Grow(u.Data, max(patch.Growth(), 0)))
	case slices.Equal(old.Names, u.Names) && bytes.Equal(old.Data, u.Data):
		return old.Data
	default:
		change.Data = u.Data
	}
	for _, name := range u.Names {
		delete(s.units, name)
	}
	s.units[u.Names[0]] = u
	worker.send(protocol.FrameStore, change.Append)
	return u.Data
}
