package tasks

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// A node of release 0.11 would round the numbers, or change the type of the variable.
func TestOldFarmConvertsNoArray(t *testing.T) { faketime.Test(t, testOldFarmConvertsNoArray) }

func testOldFarmConvertsNoArray(t *testing.T) {
	ctx, d := t.Context(), newDictFarm()
	d.vars["b"] = map[string]string{"x": "[1]"}
	c := dialFake(t, Options{}, fake.Start(t, d.answer))
	v, floats := c.View("a", "b"), []float64{0.5, 2}
	for _, err := range []error{v.SetArray(ctx, "x", floats), v.ScatterArray(ctx, "x", floats), c.Namespace("b").SetArrayAs(ctx, "", "x", floats)} {
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "x in b is a []int") {
			t.Errorf("floats for integers: %v", err)
		}
	}
	d.locked(func() {
		if len(d.vars) != 1 || d.vars["b"]["x"] != "[1]" {
			t.Errorf("the farm has %v after the refusals", d.vars)
		}
	})
	if err := v.ScatterArray(ctx, "x", []int{3, 4}); err != nil {
		t.Errorf("a new variable, and one of the same type: %v", err)
	}
}
