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

	"farm/internal/base/memory/gcpace"
	"farm/internal/base/wire"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// This file keeps the fields of an object in step with its namespace. Before a call, state.load
// fetches the units that have changed elsewhere, and decodes the stale fields. After the call,
// state.store sends the units that the method has changed. A unit is the encoded data of one field,
// or of several fields that share memory. The receiver's Tracker spares the encoding of large
// fields that have not changed.

// state is the receiver of the methods in one namespace, with the stored form of its fields. The
// worker knows which units it has.
type state struct {
	*gotypes.Receiver
	gauge     *gcpace.Gauge         // of the process; can be nil
	units     map[string]codec.Unit // by the first name of each unit
	adopted   []string              // fields that were not in the struct's last declaration, and take over any variable of their name
	bound     int                   // number of types that the last FrameBind has described
	failed    bool                  // the last call has stored nothing, so the fields can differ from the units
	othersRan bool                  // methods of other namespaces have run since the last call, and could have changed the fields

	isDeployed bool // the object belongs to a deployment

	// instances names the instantiated generic types, such as List[int], that the namespace keeps.
	// The codec of Receiver knows these types.
	instances []string
	// replan returns a Receiver whose codec knows other such types. It has a zero struct of its own,
	// and its method At gives the Receiver for the struct of this object.
	replan func(instances []string) (*gotypes.Receiver, error)

	// A new version of a field's type can make a unit differ from its stored form although no method
	// has changed it. converted has the hashes of such units, by their first names, so that a read
	// is not blamed for the difference (see reads.go). It has three states:
	//
	//	nil            not known: after a decoding, and during a call
	//	filled         prepareComparison has computed it before a read
	//	noConversions  a call has stored all fields, so none differs
	converted map[string]unitHash

	servesReads bool           // the receiver has the caches of the reads, and not of the calls
	otherCaches gotypes.Caches // the caches that the receiver does not have now
}

// newReceiver returns a zero struct of a type, with the codec for its fields.
func newReceiver(receiver reflect.Type, valueBytes int) (*gotypes.Receiver, error) {
	r, err := gotypes.NewReceiver(receiver, userTypes, slices.Concat(packages.Allowed, packages.Gonum), codec.Limits{MaxBytes: valueBytes})
	if err != nil {
		return nil, explainField(receiver, err)
	}
	registerGlobals(r, isQuiet())
	return r, nil
}

// reportWhole tells the worker that a large field was loaded or stored as a whole, which is slow.
func reportWhole(w changes.Whole) {
	if worker != nil {
		worker.send(protocol.FrameWhole, w.Append)
	}
}

// registerGlobals tells the codec about the package-level variables. Unless the process is quiet,
// another goroutine could be changing them, so the codec then learns only the pointers that they
// had after init.
func registerGlobals(r *gotypes.Receiver, quiet bool) {
	// A loaded field would point to a copy, and no longer to what the variable points to. The author
	// of the methods can avoid that for the variables of their own package, so it is an error there.
	// The variables of other packages only cause a warning.
	for name, pointer := range globals {
		if !strings.Contains(name, ".") { // a variable of the package with the methods
			r.RefuseGlobal(name, pointer)
		}
	}
	if !quiet {
		for _, name := range slices.Sorted(maps.Keys(globals)) {
			r.WatchGlobal(name, globals[name], false /* deep */)
		}
		return
	}
	for _, name := range slices.Sorted(maps.Keys(packageVars)) {
		r.WatchGlobal(name, packageVars[name], true /* deep */)
	}
}

// explainField words an error of the codec for the author of a struct.
func explainField(receiver reflect.Type, err error) error {
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		const remedy = "store plain data, or wrap it in a struct that has the methods MarshalBinary and UnmarshalBinary, in a field with " +
			"the tag `farm:\"binary\"`. Only a cache that your code rebuilds can have the tag `farm:\"-\"`, which discards the value"
		return fmt.Errorf("%s.%s%s cannot be kept: it is %s: %s", receiver.Name(), e.Variable, e.Path, e.Reason, remedy)
	}
	remedy := "divide the data among more namespaces"
	if e, ok := errors.AsType[*codec.LimitError](err); ok && e.What == "MaxBytes" {
		remedy += "; a slice counts with its capacity, which slices.Clip reduces"
	}
	return fmt.Errorf("a field of %s cannot be kept: %w: %s", receiver.Name(), err, remedy)
}

// load gives the fields the values of the namespace. After an error the process must end.
func (s *state) load(method *protocol.Method) error {
	s.beginMeasuring()
	stale := map[string]bool{} // the fields that must be decoded from their units
	switch {
	case s.failed:
		for _, root := range s.possiblyChangedRoots() {
			stale[root.Name] = true
		}
	case s.othersRan:
		for _, name := range s.alteredFields() {
			stale[name] = true
			warnOfAlteration(s.Pointer.Type().Elem().Name() + "." + name)
		}
	}
	if !method.Current { // the namespace has changed, or is new to the process
		instances := s.bind()
		mustAsk := method.Object == 0   // for a deployment, the worker sends the fields unasked
		for s.receive(stale, mustAsk) { // until the worker has no further field
		}
		if err := s.useInstances(instances, stale); err != nil {
			return err
		}
	}
	if len(stale) == 0 && !s.failed {
		return nil
	}
	if err := s.decode(stale); err != nil {
		return err
	}
	// The warnings can explain why the call fails. Each appears once, so a read, whose output
	// nobody keeps, leaves them alone.
	if !method.Read {
		s.printWarnings()
	}
	return nil
}

// useInstances plans the receiver again if the namespace keeps other generic types than before. All
// fields are then stale.
func (s *state) useInstances(instances []string, stale map[string]bool) error {
	if slices.Equal(instances, s.instances) {
		return nil
	}
	planned, err := s.replan(instances)
	if err != nil {
		return err
	}
	r := planned.At(s.Pointer) // the caller of the method has this address
	r.Tracker.Notes = s.Tracker.Notes
	s.Receiver = r
	s.instances = instances
	s.bound = len(r.Schema().Types)
	for _, root := range s.Roots {
		stale[root.Name] = true
	}
	return nil
}

// possiblyChangedRoots returns the fields that may differ from their stored units. The tracker of
// changes follows only large fields, so each small field is among them.
func (s *state) possiblyChangedRoots() []codec.Root {
	unchanged := s.Tracker.Unchanged(s.Codec, s.Roots)
	return slices.DeleteFunc(slices.Clone(s.Roots), func(root codec.Root) bool { return slices.Contains(unchanged, root.Name) })
}

// alteredFields returns the fields that differ from their units. The last call must have stored
// them, or have been a read.
func (s *state) alteredFields() (names []string) {
	s.gauge.BeforeStoring()
	roots := s.possiblyChangedRoots()
	units, _ := s.Codec.Encode(roots) // after an error, no field has a unit that vouches for it
	for _, root := range roots {
		i := slices.IndexFunc(units, func(u codec.Unit) bool { return slices.Contains(u.Names, root.Name) })
		if i < 0 || !s.isAsLoaded(units[i]) {
			names = append(names, root.Name)
		}
	}
	return names
}

// forgetOutlines drops the records with which the tracker finds changes, so that the next store
// encodes all fields.
func (s *state) forgetOutlines() {
	for _, root := range s.Roots {
		s.Tracker.Forget(root.Name)
	}
}

// hasUnit reports whether a unit is the stored one.
func (s *state) hasUnit(u codec.Unit) bool {
	stored := s.units[u.Names[0]]
	return slices.Equal(stored.Names, u.Names) && bytes.Equal(stored.Data, u.Data)
}

// bind lets the worker declare the fields in the namespace. The worker ends the process if that
// fails. It returns the instances of generic types that the namespace keeps.
func (s *state) bind() (instances []string) {
	description := s.Schema()
	description.Guarded = !s.isDeployed  // asks the worker to refuse the loss of a stored field
	text, _ := json.Marshal(description) // it has only strings
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	reply, err := worker.call(protocol.FrameBind, func(b []byte) []byte { return append(b, text...) })
	if err != nil {
		exitOnPipeError(err)
	}
	r := wire.NewReader(reply)
	s.adopted = frame.ReadStrings(r)
	s.bound = len(description.Types)
	if len(r.Rest()) > 0 {
		instances = frame.ReadStrings(r)
	}
	return instances
}

// receive takes the next changed field from the worker, and reports whether there was one. It marks
// the fields of the old and of the new unit as stale. mustAsk is false if the worker sends the
// fields by itself.
func (s *state) receive(stale map[string]bool, mustAsk bool) bool {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	if mustAsk {
		worker.send(protocol.FrameLoad, emptyBody)
	}
	reply, err := worker.reply()
	if err != nil {
		exitOnPipeError(err)
	}
	if len(reply) == 0 {
		return false
	}
	field, err := protocol.ReadField(reply)
	if err != nil {
		exitOnPipeError(err)
	}
	for _, name := range slices.Concat([]string{field.Name}, s.units[field.Name].Names, field.Unit) {
		stale[name] = true
		s.Tracker.Forget(name)
	}
	delete(s.units, field.Name)
	if len(field.Unit) > 0 { // the data of the unit follows the reply, outside any frame
		s.units[field.Name] = codec.Unit{Names: field.Unit, Data: make([]byte, field.Size)}
		if _, err := io.ReadFull(worker.in, s.units[field.Name].Data); err != nil {
			exitOnPipeError(err)
		}
	}
	return true
}

// decode sets the stale fields from their units. It empties all caches, because these can depend on
// any field.
func (s *state) decode(stale map[string]bool) error {
	s.converted, s.otherCaches = nil, nil
	var units []codec.Unit
	for _, root := range s.Roots {
		if !stale[root.Name] {
			continue
		}
		s.Tracker.Forget(root.Name)
		root.Value.SetZero()
		if u, startsUnit := s.units[root.Name]; startsUnit {
			units = append(units, u)
		}
	}
	s.TakeCaches() // empties the caches
	for _, u := range units {
		s.gauge.BeforeLoading(len(u.Data))
		began := time.Now()
		// A cell may have declared the variable of an adopted field with another type. The field
		// takes that value if it can hold it without a loss.
		mayConvert := slices.Contains(s.adopted, u.Names[0])
		if err := s.Decode(u, mayConvert); err != nil {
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
	if len(s.Schema().Types) > s.bound { // the interfaces in the fields hold new types
		s.bind()
	}
	s.converted = noConversions
	s.printWarnings()
	return nil
}

// printWarnings prints the new warnings about the fields.
func (s *state) printWarnings() {
	for _, text := range s.TakeWarnings() {
		fmt.Fprintln(os.Stderr, "warning:", text)
	}
}

// storeUnit sends a unit if it has changed, and returns its stored data. With a patch, u.Data is
// the data before that patch.
func (s *state) storeUnit(u codec.Unit, patch changes.Patch) []byte {
	change := protocol.Change{Unit: u.Names, Patch: patch}
	switch {
	case len(patch) > 0:
		u.Data = patch.Overwrite(slices.Grow(u.Data, max(patch.Growth(), 0)))
		if patch.NewBytes() >= len(u.Data)/2 { // a whole unit travels without a copy
			change.Patch, change.Data = nil, u.Data
		}
	case s.hasUnit(u):
		return s.units[u.Names[0]].Data
	default:
		change.Data = u.Data
	}
	s.otherCaches = nil // a change drops the caches of the reads; see switchCaches
	for _, name := range u.Names {
		delete(s.units, name)
	}
	s.units[u.Names[0]] = u
	if len(change.Data) > frame.MaxKeptBuffer {
		worker.sendGathered(protocol.FrameStore, change.Gather)
	} else {
		worker.sendSoon(protocol.FrameStore, change.Append)
	}
	return u.Data
}
