package cell

import "testing"

// TestSyntaxErrors checks that syntax errors have a position in the cell and mention only code that
// the user wrote.
func TestSyntaxErrors(t *testing.T) {
	for _, x := range []struct{ src, want string }{
		{"x =", "1:4: expected operand, found the end of the cell"},
		{"x := 1\ny := x +\n\n", "2:9: expected operand, found the end of the cell"},
		{"x.", "1:3: expected selector or type assertion, found the end of the cell"},
		{"if x", "1:5: expected operand, found the end of the cell"},
		{"for i := 0; i < 3; i++", "1:23: expected '{', found the end of the cell"},
		{"x = ; func f() {}", "1:4: expected operand, found the end of the cell"},
		{"var", "1:4: expected a name, found the end of the cell"},
		{"type T =", "1:9: expected type, found the end of the cell"},
		{"type T", "1:7: expected type, found the end of the cell"},
		{"const c =", "1:10: expected operand, found the end of the cell"},
		{"import", "1:7: missing import path"},
		{"func f()", "1:1: func f has no body"},
		{"f(1,", "1:5: expected ')' for the '(' at 1:2, found the end of the cell"},
		{"func f() {\n\treturn", "2:8: expected '}' for the '{' at 1:10, found the end of the cell"},
		{"x := 1 }", "1:8: unexpected '}': no bracket is open"},
		{"x := []int{1, 2)", "1:16: expected '}' for the '{' at 1:11, found ')'"},
		{"go", "1:3: expected operand, found the end of the cell"},
		{"switch x {\ncase", "2:5: expected '}' for the '{' at 1:10, found the end of the cell"},
		{"\"abc", "1:1: string literal not terminated"},
		{"nil", "1:1: use of untyped nil"},
		{"1 << 70", "1:1: cannot use 1 << 70 (untyped int constant 1180591620717411303424) as int value (overflows)"},
		{"x := 1 2", "1:8: expected ';', found 2"},
		{"package main\nfunc main() {\n\tx :=\n}", "4:1: expected operand, found '}'"},
		{"package main\nfunc main() {", "2:14: expected '}' for the '{' at 2:13, found the end of the cell"},
		{"else {}", "1:1: expected statement, found 'else'"},
		{"break", "1:1: break not in for, switch, or select statement"},
		{"L:", "1:1: label L declared and not used"},
		{"L: for { }\nL: for {}", "1:1: label L declared and not used\n2:1: label L already declared\n1:1: other declaration of L"},
		{"goto L", "1:6: label L not declared"},
		{"var x int = ", "1:12: expected operand, found the end of the cell"},
		{"var f = func() int { }", "1:22: missing return"},
		{"a, b := 1", "1:9: assignment mismatch: 2 variables but 1 value"},
		{"math.Pi", `1:1: undefined: math; add import "math"`},
		{"x := rand.Float64()", `1:6: undefined: rand; add import "math/rand" or "math/rand/v2"`},
		{"var d time.Duration", `1:7: undefined: time; add import "time"`},
		{"func f() { os.Exit(1) }", `1:12: undefined: os; add import "os"`},
		{"list.Price", "1:1: undefined: list"},
		{"x := f()", "1:6: undefined: f"},
		{"int", "1:1: int (type) is not an expression"},
		{"(", "1:2: expected ')' for the '(' at 1:1, found the end of the cell"},
		{"defer", "1:6: expected operand, found the end of the cell"},
		{"{", "1:2: expected '}' for the '{' at 1:1, found the end of the cell"},
	} {
		c := NewCompilerFor(VM)
		_, err := c.Compile(c.newEnv(nil, nil, nil), x.src)
		if err == nil || err.Error() != x.want {
			t.Errorf("%q:\n got %v\nwant %s", x.src, err, x.want)
		}
	}
}
