package record

import (
	"reflect"
	"testing"
)

// An index checks a token once for all tasks with the same key. A field that is missing in the key
// would show tasks to the wrong tokens.
func TestScopeKeyHasEachField(t *testing.T) {
	seen := map[string]bool{string(Scope{}.AppendKey(nil)): true}
	for field := range reflect.TypeFor[Scope]().Fields() {
		var x Scope
		if v := reflect.ValueOf(&x).Elem().FieldByIndex(field.Index); v.Kind() == reflect.String {
			v.SetString("a")
		} else {
			v.Set(reflect.ValueOf([]string{"a"}))
		}
		key := string(x.AppendKey(nil))
		if seen[key] {
			t.Errorf("Scope.AppendKey lacks the field %s", field.Name)
		}
		seen[key] = true
	}
}
