package value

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

// region is a piece of memory that values refer to: a root variable, the target of a pointer, the
// array behind a slice, or a map.
type region struct {
	addr   unsafe.Pointer
	plan   *plan // type of an element, or of the map
	form   form
	count  int     // number of elements: 1 for a single value, the capacity for an array
	root   int     // index of the root variable, or -1
	owner  int     // index of a root that refers to the region, directly or not
	parent *region // region with the first reference to this one, for error messages
	id     int     // number of the object in its unit; -1 before it is mentioned
	nodes  int     // for a root: the values that its walk has visited

	keyRefs bool // a map whose keys contain references
}

// form is the layout of an object. The numbers are part of the format.
type form uint8

const (
	formSingle form = 0
	formArray  form = 1
	formMap    form = 2
)

func (r *region) size() uintptr { return r.plan.size * uintptr(r.count) }
func (r *region) end() uintptr  { return uintptr(r.addr) + r.size() }

// regionKey identifies a region. A pointer to a struct and a pointer to its first field have the
// same address and different regions, so the key includes the type.
type regionKey struct {
	p    unsafe.Pointer // for an array: the address of its last element, see addArray
	id   string
	form form
}

// graph finds the memory that the roots refer to, and the roots that share memory.
type graph struct {
	engine          Engine
	host            Host
	clip            bool // see Codec.ClipSlices
	lim             CodecLimits
	extended        []bool            // for each root: whether its types may include extendedTypes
	allowUnfindable bool              // interfaces may hold types that a decoder cannot find
	adapt           func(*plan) *plan // changes the type of a value in an interface; can be nil
	roots           []*region
	names           []string
	byKey           map[regionKey]*region
	memory          []*region // all regions except maps
	work            []walkItem
	groups          []int // union-find structure of roots that share memory
	nodes           int
	current         *region  // region that is being walked
	known           *outline // if set, the walk stops at its objects, and a writer uses their numbers
}

// walkItem is a range of elements of a region that must still be walked. The range counts from
// the region's end, because a region can grow at its start.
type walkItem struct {
	region   *region
	from, to int
}

// newGraph returns a graph of the roots. extended marks the roots whose types may include
// extendedTypes.
func newGraph(c Codec, roots []Root, extended []bool) *graph {
	g := &graph{engine: c.Engine, host: c.Host, clip: c.ClipSlices, extended: extended, lim: c.Limits.withDefaults(), byKey: map[regionKey]*region{}, groups: make([]int, len(roots))}
	for i := range roots {
		r := &region{addr: roots[i].Value.Addr().UnsafePointer(), plan: planOfStatic(roots[i].Type, roots[i].Value.Type(), extended[i]), count: 1,
			root: i, owner: i, id: -1}
		g.roots = append(g.roots, r)
		g.names = append(g.names, roots[i].Name)
		g.groups[i] = i
	}
	return g
}

// sliceAt returns the slice at p as it is encoded.
func (g *graph) sliceAt(p unsafe.Pointer) sliceLayout {
	s := *(*sliceLayout)(p)
	if g.clip {
		s.cap = s.len
	}
	return s
}

// plan returns the plan of a static type that occurs in the current region.
func (g *graph) plan(t types.Type, rt reflect.Type) *plan {
	return planOfStatic(t, rt, len(g.extended) > 0 && g.extended[g.current.owner])
}

// walk finds all regions, refuses values that cannot be stored, and groups the roots that share
// memory.
func (g *graph) walk() error {
	for _, r := range g.roots {
		before := g.nodes
		g.work = append(g.work[:0], walkItem{r, 0, 1})
		for len(g.work) > 0 {
			t := g.work[len(g.work)-1]
			g.work = g.work[:len(g.work)-1]
			if err := g.walkRegion(t); err != nil {
				return g.explain(err)
			}
		}
		r.nodes = g.nodes - before
		if r.plan.size > 0 {
			g.memory = append(g.memory, r)
		}
	}
	return g.explain(g.mergeRegions())
}

// walkRegion finds the references in a range of elements.
func (g *graph) walkRegion(t walkItem) error {
	g.current = t.region
	if t.region.form == formMap {
		return g.walkMap(t.region)
	}
	if !t.region.plan.refs {
		return nil
	}
	for i := t.from; i < t.to; i++ {
		e := t.region.count - 1 - i
		err := g.walkValue(t.region.plan, unsafe.Add(t.region.addr, uintptr(e)*t.region.plan.size), 0)
		if err != nil && t.region.form == formArray {
			err = prependPath(err, "["+strconv.Itoa(e)+"]")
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
	remedy string // see UnserializableError.Remedy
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
func (g *graph) refuse(format string, args ...any) error {
	return &refusal{where: g.current, reason: fmt.Sprintf(format, args...)}
}

// countNode counts a visited value and checks the limits.
func (g *graph) countNode(depth int) error {
	g.nodes++
	if g.nodes > g.lim.MaxNodes {
		return &LimitError{"MaxNodes", g.lim.MaxNodes, g.nodes}
	}
	if depth > g.lim.MaxDepth {
		return &LimitError{"MaxDepth", g.lim.MaxDepth, depth}
	}
	return nil
}

// walkValue finds the references in the value at p. pl describes its type.
func (g *graph) walkValue(pl *plan, p unsafe.Pointer, depth int) error {
	if !pl.refs {
		return nil
	}
	if pl.kind == kStruct || pl.kind == kArray {
		g.nodes-- // only values with bytes of their own count, so a unit reaches MaxBytes first
	}
	if err := g.countNode(depth); err != nil {
		return err
	}
	switch pl.kind {
	case kPointer:
		return g.walkPointer(pl, *(*unsafe.Pointer)(p))
	case kSlice:
		if s := g.sliceAt(p); s.data != nil && s.cap > 0 && pl.elem.size > 0 {
			return g.addArray(s.data, pl.elem, s.cap)
		}
	case kMap:
		if m := *(*unsafe.Pointer)(p); m != nil {
			g.addMap(m, pl)
		}
	case kInterface:
		return g.walkInterface(pl, p, depth)
	case kFunc:
		return g.walkFunc(p, depth)
	case kStruct:
		if hasUnstoredCause(pl.rt, p) {
			return g.refuse("an error of package json with a cause, which Go 1.26 cannot represent")
		}
		for i := range pl.fields {
			f := &pl.fields[i]
			if !f.plan.refs {
				continue
			}
			if err := g.walkValue(f.plan, unsafe.Add(p, f.offset), depth+1); err != nil {
				return prependPath(err, "."+f.name)
			}
		}
	case kArray:
		for i := range pl.len {
			if err := g.walkValue(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size), depth+1); err != nil {
				return prependPath(err, "["+strconv.Itoa(i)+"]")
			}
		}
	default:
		return g.checkLeaf(pl, p)
	}
	return nil
}

// checkLeaf refuses values of types that can be stored only if the value is nil or not in use.
func (g *graph) checkLeaf(pl *plan, p unsafe.Pointer) error {
	switch pl.kind {
	case kChan:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("a channel")
		}
	case kUnsafePointer:
		if *(*unsafe.Pointer)(p) != nil {
			return g.refuse("an unsafe.Pointer")
		}
	case kOpaque:
		if reason := pl.opaque.check(p); reason != "" {
			return &refusal{where: g.current, reason: reason, remedy: pl.opaque.remedy}
		}
	case kRefused:
		return g.refuse("%s", pl.reason)
	}
	return nil
}

type sliceLayout struct {
	data     unsafe.Pointer
	len, cap int
}

func (g *graph) walkPointer(pl *plan, q unsafe.Pointer) error {
	if q == nil || pl.elem.size == 0 || g.pointerName(pl, q) != "" {
		return nil
	}
	if pl.elem.kind == kRefused {
		return g.refuse("%s", "a pointer to "+pl.elem.reason)
	}
	k := regionKey{q, pl.elem.id, formSingle}
	if r := g.byKey[k]; r != nil {
		g.joinGroups(r.owner, g.current.owner)
		return nil
	}
	if program, ok := g.engine.(*programTypes); ok {
		if reason := program.globals.describe(pl.elem, q); reason != "" {
			return g.refuse("%s", reason)
		}
		program.checkShared(g, pl.elem, q)
	}
	if !g.known.contains(q, pl.elem.size) {
		g.addRegion(k, &region{addr: q, plan: pl.elem, count: 1})
	}
	return nil
}

// addRegion adds a new region, which must then be walked.
func (g *graph) addRegion(k regionKey, r *region) {
	r.root, r.owner, r.parent, r.id = -1, g.current.owner, g.current, -1
	g.byKey[k] = r
	if r.form != formMap {
		g.memory = append(g.memory, r)
	}
	g.work = append(g.work, walkItem{r, 0, r.count})
}

// addArray adds the array behind a slice. Slices of one array usually have the same end, so
// arrays are found by their last element. If a slice begins earlier than the known region, the
// region grows and only its new elements are walked. This keeps the time linear for many slices
// of one array.
func (g *graph) addArray(p unsafe.Pointer, elem *plan, n int) error {
	if max := g.lim.MaxBytes; elem.minSize > 0 && n > max/elem.minSize {
		return &LimitError{"MaxBytes", max, n * elem.minSize}
	}
	if g.known.contains(p, uintptr(n)*elem.size) {
		return nil
	}
	// The address after the last element could belong to the next object in memory.
	last := unsafe.Add(p, uintptr(n-1)*elem.size)
	k := regionKey{last, elem.id, formArray}
	r := g.byKey[k]
	if r == nil {
		g.addRegion(k, &region{addr: p, plan: elem, form: formArray, count: n})
		return nil
	}
	g.joinGroups(r.owner, g.current.owner)
	if n > r.count {
		g.work = append(g.work, walkItem{r, r.count, n})
		r.addr, r.count = p, n
	}
	return nil
}

func (g *graph) addMap(m unsafe.Pointer, pl *plan) {
	k := regionKey{m, "", formMap}
	if r := g.byKey[k]; r != nil {
		g.joinGroups(r.owner, g.current.owner)
		return
	}
	if !g.known.contains(m, 1) {
		g.addRegion(k, &region{addr: m, plan: pl, form: formMap, count: 1})
	}
}

// mapAt returns the region of the map at address m, or nil.
func (g *graph) mapAt(m unsafe.Pointer, pl *plan) *region {
	found := g.byKey[regionKey{m, "", formMap}]
	if g.known == nil {
		return found
	}
	if r := cmp.Or(found, g.known.regionAt(m)); r != nil && sameType(r.plan, pl) {
		return r
	}
	return nil
}

// mapValue returns the map at address m as a reflect value.
func mapValue(pl *plan, m unsafe.Pointer) reflect.Value {
	return reflect.NewAt(pl.rt, unsafe.Pointer(&m)).Elem()
}

// maxEntries returns the greatest length of a map of the given type.
func (g *graph) maxEntries(pl *plan) int {
	return g.lim.MaxBytes / (pl.key.minSize + pl.elem.minSize + 1)
}

func (g *graph) walkMap(r *region) error {
	m := mapValue(r.plan, r.addr)
	kp, ep := r.plan.key, r.plan.elem
	if n := m.Len(); n > g.maxEntries(r.plan) {
		return &LimitError{"MaxBytes", g.lim.MaxBytes, n * (kp.minSize + ep.minSize)}
	}
	checksNaN := kp.refs || mayBeNaN(kp)
	if !checksNaN && !ep.refs {
		return nil
	}
	key, elem := reflect.New(kp.rt).Elem(), reflect.New(ep.rt).Elem()
	for it := m.MapRange(); it.Next(); {
		key.SetIterKey(it)
		if checksNaN && key.Interface() != key.Interface() {
			return g.refuse("a map with a NaN key")
		}
		if err := g.walkKey(r, kp, key); err != nil {
			return prependPath(err, "[key]")
		}
		elem.SetIterValue(it)
		if err := g.walkValue(ep, elem.Addr().UnsafePointer(), 1); err != nil {
			return prependPath(err, "["+keyText(key)+"]")
		}
	}
	return nil
}

func (g *graph) walkKey(r *region, kp *plan, key reflect.Value) error {
	p := key.Addr().UnsafePointer()
	held, err := g.holdsReference(kp, p)
	if err != nil {
		return err
	}
	r.keyRefs = r.keyRefs || held
	return g.walkValue(kp, p, 1)
}

// mayBeNaN reports whether a key type has values that differ from themselves.
func mayBeNaN(pl *plan) bool {
	switch pl.kind {
	case kFloat32, kFloat64, kComplex64, kComplex128, kInterface:
		return true
	case kArray:
		return mayBeNaN(pl.elem)
	case kStruct:
		return slices.ContainsFunc(pl.fields, func(f field) bool { return mayBeNaN(f.plan) })
	}
	return false
}

// maxKeyText limits a map key in an error message, in bytes.
const maxKeyText = 40

// keyText returns a map key for an error message.
func keyText(k reflect.Value) string {
	for k.Kind() == reflect.Interface && !k.IsNil() {
		k = k.Elem()
	}
	s := "key"
	switch {
	case k.Kind() == reflect.String:
		s = strconv.Quote(k.String())
	case k.Kind() <= reflect.Complex128:
		s = fmt.Sprint(k)
	}
	if len(s) > maxKeyText {
		s = s[:maxKeyText] + "..."
	}
	return s
}

// holdsReference reports whether a map key refers to memory. Then the key's bytes do not
// determine the position of its entry.
func (g *graph) holdsReference(pl *plan, p unsafe.Pointer) (bool, error) {
	if !pl.refs {
		return false, nil
	}
	switch pl.kind {
	case kPointer:
		q := *(*unsafe.Pointer)(p)
		return q != nil && pl.elem.size > 0 && g.pointerName(pl, q) == "", nil
	case kInterface:
		h, err := g.interfaceContent(pl, p)
		if h.plan == nil || err != nil {
			return false, err
		}
		return g.holdsReference(h.plan, h.addr)
	case kArray:
		for i := range pl.len {
			if held, err := g.holdsReference(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size)); held || err != nil {
				return held, err
			}
		}
	case kStruct:
		for _, f := range pl.fields {
			if held, err := g.holdsReference(f.plan, unsafe.Add(p, f.offset)); held || err != nil {
				return held, err
			}
		}
	}
	return false, nil
}

func (g *graph) walkInterface(pl *plan, p unsafe.Pointer, depth int) error {
	h, err := g.interfaceContent(pl, p)
	if h.plan == nil || err != nil {
		return err
	}
	if err := g.walkValue(h.plan, h.addr, depth+1); err != nil {
		return prependPath(err, ".("+shortID(h.plan)+")")
	}
	return nil
}

// content is the value in an interface.
type content struct {
	plan  *plan          // nil if the interface is nil
	addr  unsafe.Pointer // address of a copy of the value
	boxed bool           // the engine must box the value again
}

// interfaceContent returns the value in the interface at p.
func (g *graph) interfaceContent(pl *plan, p unsafe.Pointer) (content, error) {
	v := reflect.NewAt(pl.rt, p).Elem()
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
	if pl.rt == reflectType {
		v = nilPointerTo(v)
	}
	var h content
	if g.engine != nil {
		t, inner, err := g.engine.Unbox(pl.typ, v)
		if err != nil {
			return content{}, g.refuse("%s", err.Error())
		}
		if !inner.IsValid() {
			return content{}, nil
		}
		if t != nil {
			yaegi, onYaegi := g.engine.(*Boxer)
			h = content{plan: g.plan(t, inner.Type()), boxed: !onYaegi || !yaegi.isUnboxed(v)}
		}
		v = inner
	}
	if h.plan == nil {
		h.plan = planOfReflect(v.Type())
		if g.adapt != nil {
			h.plan = g.adapt(h.plan)
		}
		switch h.plan.kind {
		case kFunc:
			return content{}, g.refuse("a func value")
		case kChan:
			return content{}, g.refuse("a channel")
		case kUnsafePointer:
			return content{}, g.refuse("an unsafe.Pointer")
		}
		if lost := h.plan.unfindable(); lost != "" && !g.allowUnfindable && h.plan.kind != kRefused {
			return content{}, g.refuse("an interface with a value of type %s, which farm cannot restore", lost)
		}
	}
	if len(h.plan.id) > maxTypeID {
		return content{}, g.refuse("an interface with a value whose type has more than %d bytes of text", maxTypeID)
	}
	if h.plan.kind == kRefused {
		return content{}, g.refuse("%s", h.plan.reason)
	}
	c := reflect.New(v.Type())
	c.Elem().Set(v)
	h.addr = c.UnsafePointer()
	if pl.rt == reflectType {
		h.plan, h.boxed = samplePlan(h.plan), false
	}
	return h, nil
}

// groupOf returns the representative of a root's group.
func (g *graph) groupOf(i int) int {
	for g.groups[i] != i {
		g.groups[i] = g.groups[g.groups[i]]
		i = g.groups[i]
	}
	return i
}

// joinGroups joins the groups of two roots.
func (g *graph) joinGroups(a, b int) {
	a, b = g.groupOf(a), g.groupOf(b)
	if a != b {
		g.groups[max(a, b)] = min(a, b)
	}
}

// mergeRegions sorts the regions by address and keeps only those that no other region contains.
// It joins the groups of roots that share a region.
func (g *graph) mergeRegions() error {
	if len(g.memory) < 2 {
		return nil
	}
	slices.SortFunc(g.memory, outerFirst)
	out := g.memory[:1]
	for _, r := range g.memory[1:] {
		l := out[len(out)-1]
		if uintptr(r.addr) >= l.end() {
			out = append(out, r)
			continue
		}
		g.current = r
		if r.root >= 0 || r.end() > l.end() && !extendArray(l, r) {
			return g.refuse("in the same memory as another variable or value of type %s", l.plan.id)
		}
		g.joinGroups(l.owner, r.owner)
	}
	g.memory = out
	return nil
}

// outerFirst orders regions by address. A region comes before the regions that it contains.
func outerFirst(a, b *region) int {
	if a.addr != b.addr {
		return cmp.Compare(uintptr(a.addr), uintptr(b.addr))
	}
	return cmp.Or(
		cmp.Compare(b.size(), a.size()),
		cmp.Compare(b.root, a.root), // roots have numbers from 0, other regions have -1
		cmp.Compare(b.nesting(), a.nesting()),
		cmp.Compare(a.form, b.form),
		cmp.Compare(a.plan.id, b.plan.id),
	)
}

// nesting returns the levels of arrays and structs in a region.
func (r *region) nesting() int { return r.plan.depth + int(r.form) }

// extendArray extends l to the end of r if both belong to one array. Otherwise it reports false.
func extendArray(l, r *region) bool {
	if l.root >= 0 {
		return false
	}
	le, _ := l.asArray()
	re, _ := r.asArray()
	if !sameType(le, re) || le.size == 0 || (uintptr(r.addr)-uintptr(l.addr))%le.size != 0 {
		return false
	}
	l.form, l.count, l.plan = formArray, int((r.end()-uintptr(l.addr))/le.size), le
	return true
}

// asArray returns the element type and length of a region as an array.
func (r *region) asArray() (*plan, int) {
	if r.form == formSingle && r.plan.kind == kArray {
		return r.plan.elem, r.plan.len
	}
	return r.plan, r.count
}

// sameType reports whether a reference to type b may point to memory of type a.
func sameType(a, b *plan) bool { return a == b || (a.id == b.id || a.rt == b.rt) && a.size == b.size }

// regionAt returns the outermost region that contains p.
func (g *graph) regionAt(p unsafe.Pointer) *region {
	if g.known != nil {
		if r := g.known.regionAt(p); r != nil {
			return r
		}
	}
	i, ok := slices.BinarySearchFunc(g.memory, uintptr(p), func(r *region, p uintptr) int { return cmp.Compare(uintptr(r.addr), p) })
	if !ok {
		i--
	}
	if i < 0 || uintptr(p) >= g.memory[i].end() {
		return nil
	}
	return g.memory[i]
}

// stepsTo returns the steps from the start of region r to the value of type target at p. A step
// is the index of an element or field. If n > 0, the value is the first of n elements of one
// array.
func stepsTo(r *region, p unsafe.Pointer, target *plan, n int) ([]int, bool) {
	off := uintptr(p) - uintptr(r.addr)
	var path []int
	cur, count := r.plan, 0 // if count > 0, cur is the element type of an array with count elements
	if r.form == formArray {
		count = r.count
	}
	for {
		if count > 0 {
			if cur.size == 0 {
				return nil, false
			}
			i := int(off / cur.size)
			off %= cur.size
			path = append(path, i)
			if off == 0 && n > 0 && sameType(cur, target) && i+n <= count {
				return path, true
			}
			if off == 0 && n == 0 && target.kind == kArray && sameType(cur, target.elem) && i+target.len <= count {
				return path, true
			}
			count = 0
		}
		if off == 0 && n == 0 && sameType(cur, target) {
			return path, true
		}
		switch cur.kind {
		case kArray:
			cur, count = cur.elem, cur.len
		case kStruct:
			i := fieldAt(cur, off)
			if i < 0 {
				return nil, false
			}
			path = append(path, i)
			off -= cur.fields[i].offset
			cur = cur.fields[i].plan
		default:
			return nil, false
		}
		if count == 0 && cur.size == 0 {
			return nil, false
		}
	}
}

// fieldAt returns the index of the field that contains the byte at an offset, or -1.
func fieldAt(pl *plan, off uintptr) int {
	for i, f := range pl.fields {
		if off >= f.offset && off < f.offset+f.plan.size {
			return i
		}
	}
	return -1
}

// explain turns a refusal into an UnserializableError with the variable's name and the path.
func (g *graph) explain(err error) error {
	e, ok := errors.AsType[*refusal](err)
	if !ok {
		return err
	}
	path := e.path
	r := e.where
	for ; r.parent != nil; r = r.parent {
		step, _ := g.pathTo(r.parent, r)
		path = step + path
	}
	return &UnserializableError{Variable: g.names[r.owner], Path: path, Reason: e.reason, Remedy: e.remedy}
}

// pathTo returns the path from region "in" to a reference to region "to".
func (g *graph) pathTo(in, to *region) (string, bool) {
	g.current = in
	if in.form == formMap {
		for it := mapValue(in.plan, in.addr).MapRange(); it.Next(); {
			elem := reflect.New(in.plan.elem.rt).Elem()
			elem.SetIterValue(it)
			if s, ok := g.pathInValue(in.plan.elem, elem.Addr().UnsafePointer(), to); ok {
				return "[" + keyText(it.Key()) + "]" + s, true
			}
		}
		return "[key]", false
	}
	for i := range in.count {
		if s, ok := g.pathInValue(in.plan, unsafe.Add(in.addr, uintptr(i)*in.plan.size), to); ok {
			if in.form == formArray {
				s = "[" + strconv.Itoa(i) + "]" + s
			}
			return s, true
		}
	}
	return "", false
}

// pathInValue returns the path from the value at p to a reference to region "to".
func (g *graph) pathInValue(pl *plan, p unsafe.Pointer, to *region) (string, bool) {
	if !pl.refs {
		return "", false
	}
	switch pl.kind {
	case kPointer, kMap, kSlice:
		q := *(*unsafe.Pointer)(p)
		if to.form == formMap || pl.kind == kMap {
			return "", q == to.addr
		}
		return "", uintptr(q) >= uintptr(to.addr) && uintptr(q) < to.end()
	case kInterface:
		if h, err := g.interfaceContent(pl, p); h.plan != nil && err == nil {
			s, ok := g.pathInValue(h.plan, h.addr, to)
			return ".(" + shortID(h.plan) + ")" + s, ok
		}
	case kFunc:
		return g.pathInFunc(p, to)
	case kStruct:
		for _, f := range pl.fields {
			if s, ok := g.pathInValue(f.plan, unsafe.Add(p, f.offset), to); ok {
				return "." + f.name + s, true
			}
		}
	case kArray:
		for i := range pl.len {
			if s, ok := g.pathInValue(pl.elem, unsafe.Add(p, uintptr(i)*pl.elem.size), to); ok {
				return "[" + strconv.Itoa(i) + "]" + s, true
			}
		}
	}
	return "", false
}
