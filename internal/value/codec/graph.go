package codec

import (
	"cmp"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"unsafe"
)

// Before anything is written, a Graph walks all values that the roots lead to. Each root, target of
// a pointer, array behind a slice and map becomes a region (see region.go). A value that cannot be
// stored ends the walk with a refusal. The last functions of this file turn that into an error with
// the path from the variable to the value.
//
// The walk reads memory directly: p is the address of a value, and the plan pl describes its type.

// Graph finds the memory that the roots refer to, and the roots that share memory.
type Graph struct {
	engine          Engine
	host            Host
	lim             Limits
	clipSlices      bool              // treat the capacity of each slice as its length
	allowUnfindable bool              // interfaces may hold types that a decoder cannot find
	adapt           func(*Plan) *Plan // changes the type of a value in an interface; can be nil

	// By the index of the root.
	roots    []*region
	names    []string
	extended []bool // the root may use extendedTypes, the standard types that release 0.1 refuses

	// The results of the walk.
	byKey  regionSet // all regions except roots
	memory []located // all regions except maps; mergeRegions sets their addresses
	maps   []*region
	groups Groups // of the roots that share memory

	// The state of the walk.
	stack   []walkItem // the elements that must still be walked
	nodes   int        // number of visited values, for Limits.MaxNodes
	current *region    // region that is being walked or written

	// Only a PartWriter sets index, which has the objects that the unit already contains. The walk
	// stops at these objects, and the writer uses their numbers.
	index         ObjectIndex
	scratchRegion region // the memory that indexedRegion reuses for its results
}

// walkItem is a range of elements of a region that must still be walked. The range counts from
// the region's end, because a region can grow at its start.
type walkItem struct {
	region   *region
	from, to int
}

// newGraph returns a graph of the roots. extended marks the roots whose types may include
// extendedTypes.
func newGraph(c Codec, roots []Root, extended []bool) *Graph {
	g := &Graph{
		engine: c.Engine, host: c.Host, lim: WithDefaults(c.Limits), clipSlices: c.ClipSlices,
		extended: extended, groups: NewGroups(len(roots)),
	}
	for i, root := range roots {
		addr := root.Value.Addr().UnsafePointer()
		pl := planOfStatic(root.Type, root.Value.Type(), extended[i])
		g.roots = append(g.roots, &region{addr: addr, plan: pl, count: 1, isRoot: true, owner: int32(i), id: unnumbered})
		g.names = append(g.names, root.Name)
	}
	return g
}

// sliceAt returns the slice at p as it is encoded.
func (g *Graph) sliceAt(p unsafe.Pointer) sliceLayout {
	s := *(*sliceLayout)(p)
	if g.clipSlices {
		s.cap = s.len
	}
	return s
}

// plan returns the plan of a static type that occurs in the current region.
func (g *Graph) plan(t types.Type, rt reflect.Type) *Plan {
	return planOfStatic(t, rt, len(g.extended) > 0 && g.extended[g.current.owner])
}

// walk finds all regions, refuses values that cannot be stored, and groups the roots that share
// memory.
func (g *Graph) walk() error {
	for _, r := range g.roots {
		g.stack = append(g.stack[:0], walkItem{region: r, from: 0, to: 1}) // a root has one element
		for len(g.stack) > 0 {
			item := g.stack[len(g.stack)-1]
			g.stack = g.stack[:len(g.stack)-1]
			if err := g.walkRegion(item); err != nil {
				return g.toUserError(err)
			}
		}
		if r.plan.Size > 0 {
			g.memory = append(g.memory, located{region: r})
		}
	}
	return g.toUserError(g.mergeRegions())
}

// walkRegion finds the references in a range of elements.
func (g *Graph) walkRegion(item walkItem) error {
	g.current = item.region
	if item.region.form == FormMap {
		return g.walkMap(item.region)
	}
	if !item.region.plan.HasRefs {
		return nil
	}
	for i := item.from; i < item.to; i++ {
		index := item.region.count - 1 - i // the range counts from the end
		err := g.walkValue(item.region.plan, unsafe.Add(item.region.addr, uintptr(index)*item.region.plan.Size), 0)
		if err != nil && item.region.form == FormArray {
			err = prependPath(err, "["+strconv.Itoa(index)+"]")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refusal is an UnserializableError before its variable and path are known.
type refusal struct {
	where  *region
	path   string // path inside the region; callers add steps while they return the error
	reason string
	remedy string // advice for the user, or ""
}

func (e *refusal) Error() string { return e.reason }

// prependPath adds a step to the path of a refusal.
func prependPath(err error, step string) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		r.path = step + r.path
	}
	return err
}

// refuse returns a refusal of a value in the current region.
func (g *Graph) refuse(format string, args ...any) error {
	return &refusal{where: g.current, reason: fmt.Sprintf(format, args...)}
}

// countNode counts a visited value and checks the limits.
func (g *Graph) countNode(depth int) error {
	g.nodes++
	if g.nodes > g.lim.MaxNodes {
		return &LimitError{What: "MaxNodes", Limit: g.lim.MaxNodes, Got: g.nodes}
	}
	if depth > g.lim.MaxDepth {
		return &LimitError{What: "MaxDepth", Limit: g.lim.MaxDepth, Got: depth}
	}
	return nil
}

// walkValue finds the references in the value at p. pl describes its type.
func (g *Graph) walkValue(pl *Plan, p unsafe.Pointer, depth int) error {
	if !pl.HasRefs {
		return nil
	}
	if pl.Kind == Struct || pl.Kind == Array {
		// Cancel the increment of countNode, which must still check the depth. Only values with
		// bytes of their own count, so that a unit reaches MaxBytes before MaxNodes.
		g.nodes--
	}
	if err := g.countNode(depth); err != nil {
		return err
	}
	switch pl.Kind {
	case Pointer:
		return g.walkPointer(pl, *(*unsafe.Pointer)(p))
	case Slice:
		if s := g.sliceAt(p); s.data != nil && s.cap > 0 && pl.Elem.Size > 0 {
			return g.addArray(s.data, pl.Elem, s.cap)
		}
	case Map:
		if m := *(*unsafe.Pointer)(p); m != nil {
			g.addMap(m, pl)
		}
	case Interface:
		return g.walkInterface(pl, p, depth)
	case Function:
		return g.walkFunc(p, depth)
	case Struct:
		if hasUnstoredCause(pl.Type, p) {
			return g.refuse("an error of package json with a cause, which Go 1.26 cannot represent")
		}
		for i := range pl.Fields {
			f := &pl.Fields[i]
			if !f.Plan.HasRefs {
				continue
			}
			if err := g.walkValue(f.Plan, unsafe.Add(p, f.Offset), depth+1); err != nil {
				return prependPath(err, "."+f.Name)
			}
		}
	case Array:
		for i := range pl.Len {
			if err := g.walkValue(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size), depth+1); err != nil {
				return prependPath(err, "["+strconv.Itoa(i)+"]")
			}
		}
	default:
		return g.checkLeaf(pl, p)
	}
	return nil
}

// checkLeaf refuses values of types that can be stored only if the value is nil or not in use.
func (g *Graph) checkLeaf(pl *Plan, p unsafe.Pointer) error {
	switch pl.Kind {
	case Chan:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("a channel")
		}
	case UnsafePointer:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("an unsafe.Pointer")
		}
	case Opaque:
		if reason := pl.Encoding.Check(p); reason != "" {
			return &refusal{where: g.current, reason: reason, remedy: pl.Encoding.Remedy}
		}
	case Refused:
		return g.refuse("%s", pl.Reason)
	}
	return nil
}

// sliceLayout is a slice in memory.
type sliceLayout struct {
	data     unsafe.Pointer
	len, cap int
}

// walkPointer adds the region that a pointer leads to, unless the pointer is stored without an
// object. pl is the type of the pointer.
func (g *Graph) walkPointer(pl *Plan, target unsafe.Pointer) error {
	if target == nil || pl.Elem.Size == 0 || g.pointerName(pl, target) != "" {
		return nil
	}
	if pl.Elem.Kind == Refused {
		return g.refuse("%s", "a pointer to "+pl.Elem.Reason)
	}
	key := keyOf(target, pl.Elem, noSlice)
	if r := g.byKey.find(key); r != nil {
		g.groups.Join(r.owner, g.current.owner)
		return nil
	}
	if program, ok := g.engine.(ProgramEngine); ok {
		if reason := program.CheckPointer(g.names[g.current.owner], pl.Elem, target); reason != "" {
			return g.refuse("%s", reason)
		}
	}
	if !g.isIndexed(target, pl.Elem.Size) {
		g.addRegion(key, &region{addr: target, plan: pl.Elem, count: 1})
	}
	return nil
}

// addRegion adds a new region, which must then be walked.
func (g *Graph) addRegion(key regionKey, r *region) {
	r.owner = g.current.owner
	r.parent = g.current
	r.id = unnumbered
	g.byKey.add(key, r)
	if r.form == FormMap {
		g.maps = append(g.maps, r)
	} else {
		g.memory = append(growIfFull(g.memory), located{region: r})
	}
	// A region without references needs no walk. But PartWriter.Walk shows each new object to its
	// caller when it takes the object from the stack, so it needs all of them there.
	inPartWriter := g.index != nil
	if r.plan.HasRefs || inPartWriter {
		g.stack = append(growIfFull(g.stack), walkItem{region: r, from: 0, to: r.count})
	}
}

// addArray adds the array behind a slice. Slices of one array usually have the same end, so
// arrays are found by their last element. If a slice begins earlier than the known region, the
// region grows and only its new elements are walked. This keeps the time linear for many slices
// of one array.
func (g *Graph) addArray(p unsafe.Pointer, elem *Plan, n int) error {
	if limit := g.lim.MaxBytes; elem.MinSize > 0 && n > limit/elem.MinSize {
		return &LimitError{What: "MaxBytes", Limit: limit, Got: n * elem.MinSize}
	}
	if g.isIndexed(p, uintptr(n)*elem.Size) {
		return nil
	}
	key := keyOf(p, elem, n)
	r := g.byKey.find(key)
	if r == nil {
		g.addRegion(key, &region{addr: p, plan: elem, form: FormArray, count: n})
		return nil
	}
	g.groups.Join(r.owner, g.current.owner)
	if n > r.count {
		g.stack = append(g.stack, walkItem{region: r, from: r.count, to: n})
		r.addr, r.count = p, n
	}
	return nil
}

// addMap adds the map at address m, unless the graph has it.
func (g *Graph) addMap(m unsafe.Pointer, pl *Plan) {
	key := keyOfMap(m)
	if r := g.byKey.find(key); r != nil {
		g.groups.Join(r.owner, g.current.owner)
		return
	}
	if !g.isIndexed(m, 1) { // Object.Size gives a map one byte
		g.addRegion(key, &region{addr: m, plan: pl, form: FormMap, count: 1})
	}
}

// mapAt returns the region of the map at address m, or nil.
func (g *Graph) mapAt(m unsafe.Pointer, pl *Plan) *region {
	found := g.byKey.find(keyOfMap(m))
	if g.index == nil {
		return found
	}
	// In a PartWriter, the map can also be an object that the unit already has.
	if r := cmp.Or(found, g.indexedRegion(m)); r != nil && sameType(r.plan, pl) {
		return r
	}
	return nil
}

// MapValue returns the map at address m as a reflect value.
func MapValue(pl *Plan, m unsafe.Pointer) reflect.Value {
	return reflect.NewAt(pl.Type, unsafe.Pointer(&m)).Elem()
}

// maxEntries returns the greatest length of a map of the given type.
func (g *Graph) maxEntries(pl *Plan) int {
	return g.lim.MaxBytes / (pl.Key.MinSize + pl.Elem.MinSize + 1)
}

// walkMap finds the references in the keys and elements of a map, and refuses keys with a NaN.
func (g *Graph) walkMap(r *region) error {
	m := MapValue(r.plan, r.addr)
	keyPlan, elemPlan := r.plan.Key, r.plan.Elem
	if n := m.Len(); n > g.maxEntries(r.plan) {
		return &LimitError{What: "MaxBytes", Limit: g.lim.MaxBytes, Got: n * (keyPlan.MinSize + elemPlan.MinSize)}
	}
	checksNaN := keyPlan.HasRefs || mayBeNaN(keyPlan)
	if !checksNaN && !elemPlan.HasRefs {
		return nil
	}
	key, elem := reflect.New(keyPlan.Type).Elem(), reflect.New(elemPlan.Type).Elem()
	for it := m.MapRange(); it.Next(); {
		key.SetIterKey(it)
		// Only a key with a NaN differs from itself.
		if checksNaN && key.Interface() != key.Interface() {
			return g.refuse("a map with a NaN key")
		}
		if err := g.walkKey(r, keyPlan, key); err != nil {
			return prependPath(err, "[key]")
		}
		elem.SetIterValue(it)
		if err := g.walkValue(elemPlan, elem.Addr().UnsafePointer(), entryDepth); err != nil {
			return prependPath(err, "["+keyText(key)+"]")
		}
	}
	return nil
}

// walkKey walks a key of the map r, and records in r whether the key refers to memory.
func (g *Graph) walkKey(r *region, keyPlan *Plan, key reflect.Value) error {
	p := key.Addr().UnsafePointer()
	hasRef, err := g.holdsReference(keyPlan, p)
	if err != nil {
		return err
	}
	r.hasRefKeys = r.hasRefKeys || hasRef
	return g.walkValue(keyPlan, p, entryDepth)
}

// mayBeNaN reports whether a key type has values that differ from themselves.
func mayBeNaN(pl *Plan) bool {
	switch pl.Kind {
	case Float32, Float64, Complex64, Complex128, Interface:
		return true
	case Array:
		return mayBeNaN(pl.Elem)
	case Struct:
		return slices.ContainsFunc(pl.Fields, func(f Field) bool { return mayBeNaN(f.Plan) })
	}
	return false
}

// MaxKeyText limits a map key in an error message, in bytes.
const MaxKeyText = 40

// keyText returns a map key for an error message.
func keyText(k reflect.Value) string {
	for k.Kind() == reflect.Interface && !k.IsNil() {
		k = k.Elem()
	}
	s := "key"
	switch {
	case k.Kind() == reflect.String:
		s = strconv.Quote(k.String())
	case k.Kind() <= reflect.Complex128: // a bool or a number
		s = fmt.Sprint(k)
	}
	if len(s) > MaxKeyText {
		s = s[:MaxKeyText] + "..."
	}
	return s
}

// holdsReference reports whether a map key refers to memory. Then the key's bytes do not
// determine the position of its entry.
func (g *Graph) holdsReference(pl *Plan, p unsafe.Pointer) (bool, error) {
	if !pl.HasRefs {
		return false, nil
	}
	switch pl.Kind {
	case Pointer:
		target := *(*unsafe.Pointer)(p)
		return target != nil && pl.Elem.Size > 0 && g.pointerName(pl, target) == "", nil
	case Interface:
		held, err := g.interfaceContent(pl, p)
		if held.plan == nil || err != nil {
			return false, err
		}
		return g.holdsReference(held.plan, held.addr)
	case Array:
		for i := range pl.Len {
			if hasRef, err := g.holdsReference(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size)); hasRef || err != nil {
				return hasRef, err
			}
		}
	case Struct:
		for _, f := range pl.Fields {
			if hasRef, err := g.holdsReference(f.Plan, unsafe.Add(p, f.Offset)); hasRef || err != nil {
				return hasRef, err
			}
		}
	}
	return false, nil
}

func (g *Graph) walkInterface(pl *Plan, p unsafe.Pointer, depth int) error {
	held, err := g.interfaceContent(pl, p)
	if held.plan == nil || err != nil {
		return err
	}
	if err := g.walkValue(held.plan, held.addr, depth+1); err != nil {
		return prependPath(err, ".("+ShortID(held.plan)+")")
	}
	return nil
}

// content is the value in an interface.
type content struct {
	plan  *Plan          // nil if the interface is nil
	addr  unsafe.Pointer // address of a copy of the value
	boxed bool           // the engine must box the value again
}

// interfaceContent returns the value in the interface at p.
func (g *Graph) interfaceContent(pl *Plan, p unsafe.Pointer) (content, error) {
	v := reflect.NewAt(pl.Type, p).Elem()
	// Yaegi represents some interfaces by a struct, whose zero value is the nil interface.
	if pl.standIn {
		if v.IsZero() {
			return content{}, nil
		}
	} else {
		v = v.Elem()
		if !v.IsValid() {
			return content{}, nil
		}
	}
	// A reflect.Type that denotes T is stored as a sample: a struct whose only field is a nil *T.
	isReflectType := pl.Type == reflectType
	if isReflectType {
		v = nilPointerTo(v)
	}
	var held content
	if g.engine != nil {
		static, inner, err := g.engine.Unbox(pl.Static, v)
		if err != nil {
			return content{}, g.refuse("%s", err.Error())
		}
		if !inner.IsValid() {
			return content{}, nil
		}
		if static != nil { // the engine knows the type
			yaegi, onYaegi := g.engine.(*Boxer)
			held.plan = g.plan(static, inner.Type())
			held.boxed = !onYaegi || !yaegi.isUnboxed(v)
		}
		v = inner
	}
	if held.plan == nil {
		var err error
		held.plan, err = g.planOfGoValue(v)
		if err != nil {
			return content{}, err
		}
	}
	if len(held.plan.ID) > maxTypeID {
		return content{}, g.refuse("an interface with a value whose type has more than %d bytes of text", maxTypeID)
	}
	if held.plan.Kind == Refused {
		return content{}, g.refuse("%s", held.plan.Reason)
	}
	copied := reflect.New(v.Type()) // the value in an interface has no address
	copied.Elem().Set(v)
	held.addr = copied.UnsafePointer()
	if isReflectType {
		held.plan = samplePlan(held.plan) // the sample has the same memory as its only field
		held.boxed = false
	}
	return held, nil
}

// planOfGoValue returns the plan of a value in an interface whose type no engine knows. It refuses
// the types that a decoder could not restore.
func (g *Graph) planOfGoValue(v reflect.Value) (*Plan, error) {
	pl := PlanOfReflect(v.Type())
	if g.adapt != nil {
		pl = g.adapt(pl)
	}
	switch pl.Kind {
	case Function:
		return nil, g.refuse("a func value")
	case Chan:
		return nil, g.refuse("a channel")
	case UnsafePointer:
		return nil, g.refuse("an unsafe.Pointer")
	}
	if id := pl.Unfindable(); id != "" && !g.allowUnfindable && pl.Kind != Refused {
		return nil, g.refuse("an interface with a value of type %s, which farm cannot restore", id)
	}
	return pl, nil
}

// toUserError turns a refusal into an UnserializableError with the variable's name and the path. It
// returns other errors and nil unchanged.
func (g *Graph) toUserError(err error) error {
	refused, ok := errors.AsType[*refusal](err)
	if !ok {
		return err
	}
	path := refused.path
	r := refused.where
	for ; r.parent != nil; r = r.parent {
		step, _ := g.pathTo(r.parent, r)
		path = step + path
	}
	return &UnserializableError{Variable: g.names[r.owner], Path: path, Reason: refused.reason, Remedy: refused.remedy}
}

// pathTo returns the path inside the first region to a reference to the second one, and reports
// whether it has found such a reference.
func (g *Graph) pathTo(from, to *region) (string, bool) {
	g.current = from
	if from.form == FormMap {
		for it := MapValue(from.plan, from.addr).MapRange(); it.Next(); {
			elem := reflect.New(from.plan.Elem.Type).Elem()
			elem.SetIterValue(it)
			if path, ok := g.pathInValue(from.plan.Elem, elem.Addr().UnsafePointer(), to); ok {
				return "[" + keyText(it.Key()) + "]" + path, true
			}
		}
		return "[key]", false // no element has the reference, so a key must have it
	}
	for i := range from.count {
		if path, ok := g.pathInValue(from.plan, unsafe.Add(from.addr, uintptr(i)*from.plan.Size), to); ok {
			if from.form == FormArray {
				path = "[" + strconv.Itoa(i) + "]" + path
			}
			return path, true
		}
	}
	return "", false
}

// pathInValue returns the path from the value at p to a reference to region "to".
func (g *Graph) pathInValue(pl *Plan, p unsafe.Pointer, to *region) (string, bool) {
	if !pl.HasRefs {
		return "", false
	}
	switch pl.Kind {
	case Pointer, Map, Slice:
		target := *(*unsafe.Pointer)(p)
		if to.form == FormMap || pl.Kind == Map {
			return "", target == to.addr
		}
		return "", to.contains(target)
	case Interface:
		if held, err := g.interfaceContent(pl, p); held.plan != nil && err == nil {
			path, ok := g.pathInValue(held.plan, held.addr, to)
			return ".(" + ShortID(held.plan) + ")" + path, ok
		}
	case Function:
		return g.pathInFunc(p, to)
	case Struct:
		for _, f := range pl.Fields {
			if path, ok := g.pathInValue(f.Plan, unsafe.Add(p, f.Offset), to); ok {
				return "." + f.Name + path, true
			}
		}
	case Array:
		for i := range pl.Len {
			if path, ok := g.pathInValue(pl.Elem, unsafe.Add(p, uintptr(i)*pl.Elem.Size), to); ok {
				return "[" + strconv.Itoa(i) + "]" + path, true
			}
		}
	}
	return "", false
}
