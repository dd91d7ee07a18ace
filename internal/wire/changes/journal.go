package changes

import (
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Journal records the writes to some maps. Running code can use it from any goroutine, but nothing may run
// during Watch and Unwatch. The zero value watches no maps.
type Journal struct {
	logs       map[unsafe.Pointer]*Log
	doubt      atomic.Bool
	leadsToMap sync.Map // results of mayLeadToMap, by type
}

// Watch makes the journal record the writes to the map with the given address in a log.
func (j *Journal) Watch(m unsafe.Pointer, l *Log) {
	if j.logs == nil {
		j.logs = map[unsafe.Pointer]*Log{}
	}
	if earlier := j.logs[m]; earlier != nil { // two units can refer to one map of a library
		earlier.displaced = true
	}
	j.logs[m] = l
}

// Unwatch undoes Watch.
func (j *Journal) Unwatch(m unsafe.Pointer, l *Log) {
	if j.logs[m] == l {
		delete(j.logs, m)
	}
}

// LogOf returns the log of a map, or nil if the journal does not watch the map.
func (j *Journal) LogOf(m unsafe.Pointer) *Log { return j.logs[m] }

// Watching reports whether the journal watches any map.
func (j *Journal) Watching() bool { return len(j.logs) > 0 }

// Doubt records that any map may have been written.
func (j *Journal) Doubt() { j.doubt.Store(true) }

// TakeDoubt reports whether Doubt was called since the last call of TakeDoubt.
func (j *Journal) TakeDoubt() bool { return j.doubt.Swap(false) }

// Expose records that code which keeps no journal has access to some values. It examines only their types,
// because other goroutines may be writing the memory behind them.
func (j *Journal) Expose(values []reflect.Value) {
	if !j.Watching() || j.doubt.Load() {
		return
	}
	for _, v := range values {
		if v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if v.Kind() > reflect.Complex128 && j.mayLeadToMap(v.Type()) {
			j.Doubt()
		}
	}
}

// mayLeadToMap reports whether code can reach a map from a value of the given type.
func (j *Journal) mayLeadToMap(t reflect.Type) bool {
	leads, known := j.leadsToMap.Load(t)
	if !known {
		leads = searchMap(t, map[reflect.Type]bool{})
		j.leadsToMap.Store(t, leads)
	}
	return leads.(bool)
}

func searchMap(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Map, reflect.Interface, reflect.Func, reflect.UnsafePointer:
		return true
	case reflect.Array, reflect.Slice, reflect.Pointer, reflect.Chan:
		return searchMap(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if searchMap(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// Log has the keys that were set or deleted in one map.
type Log struct {
	MaxKeys int // after more writes, all entries count as written

	all       atomic.Bool
	displaced bool // another log gets the writes
	mu        sync.Mutex
	keys      []reflect.Value
}

// Full reports whether all entries count as written, so that Add is pointless.
func (l *Log) Full() bool { return l.all.Load() }

// Add records a copy of a key.
func (l *Log) Add(key reflect.Value) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.keys) >= l.MaxKeys {
		l.AddAll()
		return
	}
	saved := reflect.New(key.Type()).Elem()
	saved.Set(key)
	l.keys = append(l.keys, saved)
}

// AddAll makes all entries count as written.
func (l *Log) AddAll() { l.all.Store(true) }

// Take empties the log while no code runs. It returns the keys, which are addressable and can repeat, and
// whether all entries count as written.
func (l *Log) Take() (keys []reflect.Value, all bool) {
	keys, l.keys = l.keys, nil
	return keys, l.all.Swap(false) || l.displaced
}
