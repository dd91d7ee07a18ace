package namespace_test

import (
	"errors"
	"testing"

	"farm/internal/namespace"
)

func TestFunction(t *testing.T) {
	const src = "package p\n\nimport \"time\"\n\ntype Row struct{ Day time.Time }\n\nfunc F(r Row, n int) string { return \"\" }\nvar V = 1\n"
	sig, err := namespace.FunctionSignature("", src, "F")
	if err != nil || sig.Params().Len() != 2 || sig.Params().At(0).Name() != "r" || sig.Params().At(1).Type().String() != "int" {
		t.Errorf("%v, %v", sig, err)
	}
	if _, err := namespace.FunctionSignature("", src, "V"); !errors.Is(err, namespace.ErrNoVariable) {
		t.Errorf("a variable: %v", err)
	}
	var compile *namespace.CompileError
	if _, err := namespace.FunctionSignature("", "func F(", "F"); !errors.As(err, &compile) {
		t.Errorf("not Go: %v", err)
	}
}

func TestVariableType(t *testing.T) {
	d, err := namespace.SetJSON(nil, "xs", []byte("[1,2]"))
	if err != nil {
		t.Fatal(err)
	}
	items := namespace.Items(d.Put)
	if typ, err := namespace.VariableType(items, "xs"); err != nil || typ.String() != "[]int" {
		t.Errorf("%v, %v", typ, err)
	}
	if _, err := namespace.VariableType(items, "ys"); !errors.Is(err, namespace.ErrNoVariable) {
		t.Errorf("no variable: %v", err)
	}
}
