package live

import (
	"encoding/json"
	"os"
	"testing"

	ns "farm/internal/namespace"
)

// Release 0.12, with gonum v0.17.0, has run the cell in testdata/gonum-0.17.txt, and has stored its
// namespace as testdata/gonum-0.17-items.json. These files must never change.

// storedGonumUses has cells for that namespace, with the results of that release.
var storedGonumUses = []struct{ src, want string }{
	{`rounded(2.5, 0) + " " + rounded(-0.125, 2) + " " + rounded(1250, -2)`,
		`3 2 (3+0i) (2+0i) -0.13 -0.12 (-0.13+0i) (-0.12+0i) 1300 1200 (1300+0i) (1200+0i)`},
	{`rounded(-0.004, 2) + " " + rounded(1e308, 5) + " " + rounded(1.5, 400) + " " + rounded(7, -400) + " " + rounded(math.NaN(), 1)`,
		`0 0 (0+0i) (0+0i) 1e+308 1e+308 (1e+308+0i) (1e+308+0i) 1.5 1.5 (1.5+0i) (1.5+0i) 0 0 (0+0i) (0+0i) NaN NaN (NaN+0i) (NaN+0i)`},
	{`fmt.Sprint(rounders[0](0.25, 1), rounders[1](0.25, 1), held.(func(complex128, int) complex128)(0.25-0.35i, 1))`, `0.3 0.2 (0.2-0.4i)`},
	{`fmt.Sprintf("%.4f %.4f %.4f %.4f %.4f", chol.Det(), lu.Det(), qr.Cond(), svd.Cond(), eig.Values(nil))`,
		`18.0000 18.0000 3.9572 3.7321 [1.2679 3.0000 4.7321]`},
	{`row.SetVec(0, 40); fmt.Sprint(mat.Sum(matrices[0]), matrices[1].At(0, 1), mat.Sum(matrices[2]))`, `47 40 11`},
	{`fmt.Sprintf("%.6f %.6f %.4f %.4f", normal.Rand(), multi.Rand(nil), spline.Predict(2.5), pc.VarsTo(nil))`,
		`10.758891 [2.577487 2.268515 3.642944] 6.2500 [7.1450 0.1050]`},
	{`fmt.Sprint(fft.Coefficients(nil, []float64{1, 0, -1, 0}), stat.Quantile(0.5, kind, []float64{1, 2, 3, 4}, nil))`, `[(0+0i) (2+0i) (0+0i)] 2`},
	{`fmt.Sprint(net.Nodes().Len(), net.HasEdgeBetween(1, 2), len(groups), paths.WeightTo(4))`, `6 true 2 3`},
}

func TestNamespaceOfGonum017(t *testing.T) {
	needGonum(t)
	var items ns.Items
	b, err := os.ReadFile("testdata/gonum-0.17-items.json")
	if err == nil {
		err = json.Unmarshal(b, &items)
	}
	if err != nil {
		t.Fatal(err)
	}
	l := New(LoadOptions{})
	defer l.Close()
	if err := l.Restore(items); err != nil {
		t.Fatal(err)
	}
	for _, use := range storedGonumUses {
		wantJSON(t, l, use.src, `"`+use.want+`"`)
	}
}

// The affinities of the points 0, 25, 100 and 101 include exp(-312.5), for which LAPACK scales a
// part of the matrix. It must not undo that scaling for the other part, whose eigenvalues are
// ±exp(-0.5).
func TestEigenvaluesBesideTinyEntries(t *testing.T) {
	needGonum(t)
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	wantJSON(t, l, `import ("fmt"; "math"; "gonum.org/v1/gonum/mat")
points := []float64{0, 25, 100, 101}
affinities := mat.NewSymDense(4, nil)
for i, p := range points {
	for j, q := range points[:i] { affinities.SetSym(i, j, math.Exp(-(p-q)*(p-q)/2)) }
}
func eigenvalues(vectors bool) []float64 {
	var eig mat.EigenSym
	if !eig.Factorize(affinities, vectors) { return nil }
	return eig.Values(nil)
}
fmt.Sprintf("%.4g %.4g", eigenvalues(true), eigenvalues(false))`,
		`"[-0.6065 -1.919e-136 1.919e-136 0.6065] [-0.6065 -1.919e-136 1.919e-136 0.6065]"`)
}
