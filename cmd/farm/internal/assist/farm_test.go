package assist

import (
	"bytes"
	"image/color"
	"image/png"
	"os"
	"strings"
	"testing"

	"farm/embedded"
	"farm/internal/base/text/present"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestMain(m *testing.M) {
	embedded.Main()
	os.Exit(m.Run())
}

func TestOnAFarm(t *testing.T) {
	tier.Gate(t)
	farm, err := embedded.Open(t.Context(), t.TempDir(), embedded.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer farm.Close()
	client := farm.Client()
	render := func(t *testing.T, namespace, engine, code string) present.Output {
		t.Helper()
		info, err := client.Run(t.Context(), tasks.Task{Namespace: namespace, Engine: engine, Source: New(client, namespace).Rasterize(t.Context(), code)})
		if err != nil {
			t.Fatalf("%s: %v", code, err)
		}
		return present.Render(present.Value{JSON: info.Value, Type: info.Type, Shown: info.Shown, Missing: info.Missing})
	}

	t.Run("names and tables", func(t *testing.T) {
		render(t, "names", "", "import \"gonum.org/v1/gonum/mat\"\ntype row struct{ N int; tag string }\nfunc (r row) Twice() int { panic(1) }\n"+
			"rows := []row{{1, `$a$`}}\nbig := mat.NewDense(300, 300, nil)\nfor i := range 300 { big.Set(i, 0, float64(i)) }\nf := func() {}")
		a := New(client, "names")
		before, _ := client.Namespace("names").Show(t.Context())
		for code, want := range map[string]string{"rows[0].": "N Twice tag", "big.T().Di": "Dims", "_": ""} {
			if got := matchTexts(a.Complete(t.Context(), code, len(code))); got != want {
				t.Errorf("%s: got %q, want %q", code, got, want)
			}
		}
		for code, want := range map[string]string{"rows": `var rows []row = [{"N": 1, "tag": "$a$"}]`, "big": "var big *mat.Dense = … (720,", "rows[0].Twice(": "panic(1)"} {
			if got, _ := a.Inspect(t.Context(), code, len(code)); !strings.Contains(got.String(), want) {
				t.Errorf("%s: got %q, want %q", code, got, want)
			}
		}
		if after, err := client.Namespace("names").Show(t.Context()); err != nil || after.Version != before.Version {
			t.Errorf("the namespace has changed: %+v, %v", after, err)
		}
		for code, want := range map[string]string{"rows": "<td>1</td><td><span>$</span>a", "big": "rows × 300 columns", "big.Slice(1, 3, 0, 2).T()": "<tr><th>0</th><td>1</td><td>2</td></tr>"} {
			if got := render(t, "names", "", code); !strings.Contains(got.HTML, want) {
				t.Errorf("%s: got %.300s, want %s", code, got.Text, want)
			}
		}
	})

	for _, engine := range []string{"vm", "yaegi"} {
		t.Run("pictures on "+engine, func(t *testing.T) {
			render(t, engine, engine, `import ("image"; "image/color")
				type ramp struct{ width int }
				func (ramp) ColorModel() color.Model { return color.GrayModel }
				func (r ramp) Bounds() image.Rectangle { return image.Rect(5, 5, 5+r.width, 7) }
				func (ramp) At(x, y int) color.Color { return color.Gray{Y: uint8(x)} }
				type box struct{ image.Rectangle }
				b, out := 3, 1
				var none image.Image
				cmyk := image.NewCMYK(image.Rect(0, 0, 9, 9))
				cmyk.Set(2, 1, color.Gray{Y: 77})`)
			box := map[string]string{"vm": "(0,0)-(0,0)", "yaegi": `{"Min": {"X": 0, "Y": 0}, "Max": {"X": 0, "Y": 0}}`} // only the vm calls String
			for _, c := range []struct {
				code, text string
				gray       uint8 // of the second pixel, if there is a picture
			}{
				{"ramp{b * out}", "picture, 3 × 2 pixels", 6},
				{"w := 3200\nramp{\n\tw,\n} // wide", "picture, 3200 × 2 pixels, reduced to 1600 × 1", 7},
				{"cmyk.SubImage(image.Rect(1, 1, 3, 3))", "picture, 2 × 2 pixels", 77},
				{"none", "null", 0},
				{"box{}", box[engine], 0},
			} {
				got := render(t, engine, engine, c.code)
				m, err := png.Decode(bytes.NewReader(got.Image))
				if got.Text != c.text || c.gray > 0 && (err != nil || color.GrayModel.Convert(m.At(1, 0)) != color.Gray{Y: c.gray}) {
					t.Errorf("%s: %s, %v", c.code, got.Text, err)
				}
			}
			for _, code := range []string{"cmyk", "ramp{nope}", "ramp{}\nx := 1", "image.Rect(0, 0, 1, 1)"} {
				if got := New(client, engine).Rasterize(t.Context(), code); got != code {
					t.Errorf("%s became %s", code, got)
				}
			}
		})
	}
}
