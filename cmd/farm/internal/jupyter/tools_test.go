package jupyter

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"image"
	"image/draw"
	"image/png"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

var pictures = flag.Bool("pictures", false, "write the picture of the guide; needs JupyterLab and Chromium")

const (
	root    = "../../../../"
	example = root + "examples/notebook"
)

// jupyterEnv installs the kernel for the shared farm, and returns the environment in which Jupyter
// finds it.
func jupyterEnv(t *testing.T) []string {
	env := sharedFarm(t).env()
	for _, name := range []string{"JUPYTER_DATA_DIR", "JUPYTER_CONFIG_DIR", "JUPYTER_RUNTIME_DIR"} {
		env = append(env, name+"="+t.TempDir())
	}
	must(install(t, env))(t)
	return append(os.Environ(), env...)
}

func TestWithJupyter(t *testing.T) {
	tier.Nightly(t)
	jupyter, err := exec.LookPath("jupyter")
	python := filepath.Join(filepath.Dir(jupyter), "python3")
	if err == nil {
		err = exec.Command(python, "-c", "import jupyter_kernel_test, nbconvert").Run()
	}
	tier.Need(t, "jupyter with nbconvert and jupyter_kernel_test", err)
	env := jupyterEnv(t)
	run := func(t *testing.T, program string, args ...string) []byte {
		ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env, cmd.Stderr, cmd.WaitDelay = env, t.Output(), patience
		return must(cmd.Output())(t)
	}
	t.Run("jupyter_kernel_test", func(t *testing.T) { run(t, python, "testdata/conformance.py") })
	t.Run("nbconvert", func(t *testing.T) {
		convert := func() []byte {
			return run(t, jupyter, "nbconvert", "--to", "notebook", "--execute", "--stdout", "--ExecutePreprocessor.record_timing=False", example+"/tour.ipynb")
		}
		first, second := convert(), convert()
		if !bytes.Equal(first, second) {
			t.Errorf("two runs differ:\n%s\n%s", first, second)
		}
		contains(t, string(first), "Saturn", "<table", "image/svg+xml", "image/png", "10000 of 10000", `"261"`, "[3] 259")
		if bytes.Contains(first, []byte(sharedFarm(t).nodes.Token())) {
			t.Error("the notebook contains the token")
		}
	})
	if left := must(sharedFarm(t).Namespaces(t.Context(), "notebook-tmp-*"))(t); len(left) > 0 {
		t.Errorf("%s remains", left[0].Name)
	}
}

// TestPicture runs the example in JupyterLab, and writes a screenshot.
func TestPicture(t *testing.T) {
	tier.Nightly(t)
	if !*pictures {
		t.Skip("needs -pictures")
	}
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(example)))
	free := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	address := free.Addr().String()
	free.Close()
	token := tasks.NewID()
	lab := exec.Command("jupyter", "lab", "--no-browser", "--allow-root", "--expose-app-in-browser", "--ip=127.0.0.1", "--port="+address[strings.LastIndexByte(address, ':')+1:],
		"--IdentityProvider.token="+token, "--ServerApp.port_retries=0", "--LabApp.news_url=None", "--LabApp.extension_manager=readonly",
		"--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate")
	lab.Dir, lab.Env, lab.Stderr, lab.WaitDelay = dir, jupyterEnv(t), t.Output(), time.Second
	check(t, lab.Start())
	defer lab.Wait()
	defer lab.Process.Signal(syscall.SIGTERM)

	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()
	for poll := time.Tick(100 * time.Millisecond); ; <-poll {
		check(t, ctx.Err())
		if answer, err := http.Get("http://" + address + "/api"); err == nil {
			answer.Body.Close()
			break
		}
	}
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.Flag("force-prefers-reduced-motion", true), chromedp.DisableGPU,
		chromedp.WSURLReadTimeout(patience), chromedp.Flag("no-proxy-server", true), chromedp.Flag("disable-lcd-text", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	defer cancel()
	ctx, cancel = chromedp.NewContext(ctx)
	defer cancel()
	until := func(condition string) {
		t.Helper()
		for poll := time.Tick(time.Second); ; <-poll {
			check(t, ctx.Err())
			met, _ := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+condition+")")) // fails while the page is replaced
			if met {
				break
			}
		}
	}
	evaluate := func(script string) int { return must(chromedp.Run(ctx, chromedp.Evaluate[int](script)))(t) }
	const width = 900
	check(t, chromedp.Do(ctx, chromedp.EmulateViewport(width, 2400), chromedp.Navigate(fmt.Sprintf("http://%s/doc/tree/tour.ipynb?token=%s", address, token))))
	until(`window.jupyterapp && (window.panel = [...jupyterapp.shell.widgets("main")].find(w => w.sessionContext?.isReady))`)
	evaluate(`jupyterapp.shell.collapseLeft(); jupyterapp.shell.activateById(panel.id)
		jupyterapp.commands.execute("notebook:run-all-cells").then(() => window.finished = true); 0`)
	until(`window.finished && !document.getElementById("jupyterlab-splash")`)
	whole := must(png.Decode(bytes.NewReader(must(chromedp.Run(ctx, chromedp.CaptureScreenshot()))(t))))(t)
	endOfChart := evaluate(`Math.ceil(document.querySelector(".jp-OutputArea img").getBoundingClientRect().bottom)`)
	top := image.NewRGBA(image.Rect(0, 0, width, endOfChart))
	draw.Draw(top, top.Rect, whole, image.Point{}, draw.Src)
	var file bytes.Buffer
	check(t, png.Encode(&file, top))
	check(t, os.WriteFile(root+"docs/pictures/jupyter.png", file.Bytes(), 0o644))
}
