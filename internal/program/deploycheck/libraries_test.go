package deploycheck

import (
	"os"
	"strings"
	"testing"

	"farm/internal/value/schema"
)

// withSet returns the description of a receiver whose field has a generic set of a module, with a
// struct of the user in it.
func withSet(module string, setFields []schema.Field, itemField string) *schema.Description {
	return &schema.Description{
		Structs: []schema.Struct{{Name: "Post", Fields: 1}},
		Types: []schema.Type{
			1: {Kind: schema.KindStruct, Fields: []schema.Field{{Name: "Likes", Type: 2}}},
			2: {Kind: schema.KindStruct, ID: "main.set_Set", Text: "set.Set[Like]", Module: module, Fields: setFields},
			3: {Kind: schema.KindSlice, Text: "[]Like", Elem: 4},
			4: {Kind: schema.KindStruct, ID: "main.Like", Text: "Like", Fields: []schema.Field{{Name: itemField, Type: 5}}},
			5: {Kind: "int", Text: "int"},
			6: {Kind: schema.KindSlice, Text: "[]*Like", Elem: 7},
			7: {Kind: schema.KindPointer, Text: "*Like", Elem: 4},
		},
	}
}

func TestPrivateFieldsOfLibraries(t *testing.T) {
	const module = "example.com/set"
	items := []schema.Field{{Name: "items", Type: 3}}
	first := withSet(module, items, "user")
	pointers := []schema.Field{{Name: "items", Type: 6}}
	doubtful := withSet(module, pointers, "user")
	wantTexts(t, "plain data", deploy(t, first).Refusals)
	wantTexts(t, "first version", deploy(t, doubtful).Refusals, "Post.Likes: farm copies the private pointers of the module "+module)
	wantTexts(t, "second version", over(doubtful, doubtful))
	wantTexts(t, "proved module", deploy(t, withSet(proved[0], pointers, "user")).Refusals)
	wantTexts(t, "exported fields", deploy(t, withSet(module, []schema.Field{{Name: "Items", Type: 6}}, "user")).Refusals)

	const upgrade = "Post.Likes: this version of the module " + module
	longer := withSet(module, append(items, schema.Field{Name: "count", Type: 5}), "user")
	wantTexts(t, "new private field", deploy(t, first, longer).Refusals, upgrade+" has new private fields")
	wantTexts(t, "after the upgrade", Compare(deploy(t, first, longer).Description, longer).Refusals)
	wantTexts(t, "lost private field", deploy(t, longer, first).Refusals, upgrade+" cannot hold")
	wantTexts(t, "other private type", deploy(t, first, withSet(module, []schema.Field{{Name: "items", Type: 5}}, "user")).Refusals, upgrade+" cannot hold")
	wantTexts(t, "edit of the user", deploy(t, first, withSet(module, items, "who")).Refusals, "Post.Likes.items[].user: the field is gone")
}

func TestProvedModulesAreInTheTable(t *testing.T) {
	required := string(succeeds(os.ReadFile("../../../chaos/methods/testdata/libraries/go.mod"))(t))
	for _, module := range proved {
		if !strings.Contains(required, "\t"+module+" ") {
			t.Errorf("the table of real types does not use %s", module)
		}
	}
}
