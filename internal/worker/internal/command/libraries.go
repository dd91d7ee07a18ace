package command

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// This file has the variables and files with which interpreters and libraries behave in a run as
// their users expect. Unlike threadVariables, the variables give way to those that the worker
// passes on.

// poolVariables limit the threads and processes of libraries that ignore OMP_NUM_THREADS.
// NUMBA_NUM_THREADS and PYTHON_CPU_COUNT do not belong here, because they make
// numba.set_num_threads(4) and Pool(cpu_count() - 1) fail.
var poolVariables = []string{
	"LOKY_MAX_CPU_COUNT", // joblib and scikit-learn
	"POLARS_MAX_THREADS", "RAYON_NUM_THREADS", "RCPP_PARALLEL_NUM_THREADS", "VECLIB_MAXIMUM_THREADS",
}

// poolSizeVariables returns the poolVariables with the number of CPUs, or at least 1, as values.
func poolSizeVariables(cpus int) (env []string) {
	for _, name := range poolVariables {
		env = append(env, name+"="+strconv.Itoa(max(cpus, 1)))
	}
	return env
}

// userLib is the folder of "pip install --user" in a home folder.
const userLib = ".local/lib"

// userPythons returns the versions of Python that have packages in a home folder, such as
// python3.12.
func userPythons(home string) (pythons []string) {
	if !filepath.IsAbs(home) {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Join(home, userLib)) // a command could not read the packages either
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "python") {
			pythons = append(pythons, e.Name())
		}
	}
	return pythons
}

// showUserPackages lets Python find the packages of "pip install --user" in the worker's home
// folder, although HOME is the private one. It adds them to the search path with a file there.
// PYTHONUSERBASE would also let a run change them.
func showUserPackages(workerHome, private string, pythons []string) error {
	for _, python := range pythons {
		site := filepath.Join(userLib, python, "site-packages")
		// Python runs the lines of a .pth file that begin with "import". In hexadecimal, the path
		// needs no quoting.
		line := fmt.Sprintf("import os, site; site.addsitedir(os.fsdecode(bytes.fromhex('%x')))\n", filepath.Join(workerHome, site))
		if strings.HasPrefix(python, "python2") {
			line = filepath.Join(workerHome, site) + "\n"
		}
		if err := writeBelow(private, filepath.Join(site, "farm-user-packages.pth"), line); err != nil {
			return err
		}
	}
	return nil
}

// writeBelow writes a file with its folders. It follows no link out of dir.
func writeBelow(dir, name, content string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	return root.WriteFile(name, []byte(content), 0o666)
}

// userRLibraries returns the variable with which R finds the packages in a home folder, although
// HOME is another one.
func userRLibraries(home string) (env []string) {
	if filepath.IsAbs(home) && hasEntry(filepath.Join(home, "R"), "-library") {
		env = append(env, "R_LIBS_USER="+filepath.Join(home, "R", "%p-library", "%v")) // R fills in its platform and version
	}
	return env
}

// hasEntry reports whether a folder has an entry whose name ends with a text.
func hasEntry(folder, suffix string) bool {
	entries, _ := os.ReadDir(folder) // a command could not read the packages either
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), suffix) })
}

// libraryVariables returns the limits of thread pools, and the path of R's packages if HOME is
// private.
func (ex *execution) libraryVariables() []string {
	work := ex.attempt.Work
	env := poolSizeVariables(ex.cpus())
	if ex.here == nil && !hasVariable(work.Env, "HOME") {
		env = append(env, ex.rLibraryEnv...)
	}
	return env
}

func hasVariable(env []string, name string) bool {
	return slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
}
