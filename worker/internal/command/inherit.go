package command

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"farm/internal/work/names"
)

// searchPaths are the variables with which modules and environments tell programs where their libraries and data
// are. The list has whole names instead of patterns, because a name such as VAULT_TOKEN_PATH can lead to a secret.
var searchPaths = strings.Fields(`
	PATH LD_LIBRARY_PATH DYLD_LIBRARY_PATH DYLD_FALLBACK_LIBRARY_PATH MANPATH XDG_DATA_DIRS
	LIBRARY_PATH LD_RUN_PATH CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH PKG_CONFIG_PATH CMAKE_PREFIX_PATH ACLOCAL_PATH
	PYTHONPATH PYTHONHOME PYTHONUSERBASE PYTHONNOUSERSITE VIRTUAL_ENV CONDA_PREFIX CONDA_DEFAULT_ENV EBPYTHONPREFIXES
	R_HOME R_LIBS R_LIBS_USER R_LIBS_SITE JULIA_DEPOT_PATH JULIA_LOAD_PATH JULIA_PROJECT MATLABPATH OCTAVE_PATH
	JAVA_HOME CLASSPATH PERL5LIB PERLLIB RUBYLIB GEM_HOME GEM_PATH NODE_PATH LUA_PATH LUA_CPATH TCLLIBPATH
	CUDA_HOME CUDA_PATH ROCM_PATH HIP_PATH MKLROOT MPI_HOME I_MPI_ROOT OPAL_PREFIX FI_PROVIDER_PATH
	HDF5_PLUGIN_PATH GDAL_DATA GDAL_DRIVER_PATH PROJ_DATA PROJ_LIB
	MODULEPATH MODULESHOME LOADEDMODULES _LMFILES_`)

// maxPassed is the number of further variables that an operator can name.
const maxPassed = 256

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// CheckPassed returns an error unless commands can inherit all these variables from their worker.
func CheckPassed(variables []string) error {
	if len(variables) > maxPassed {
		return fmt.Errorf("--pass-env names %d variables; the limit is %d", len(variables), maxPassed)
	}
	for _, variable := range variables {
		name, _, hasValue := strings.Cut(variable, "=") // the value can be a secret, so no error repeats it
		switch {
		case hasValue || !variableName.MatchString(name):
			return fmt.Errorf("--pass-env %s is invalid: give only the name of a variable, with letters, digits and '_'", names.Quote(name))
		case strings.HasPrefix(name, "FARM_"):
			return fmt.Errorf("--pass-env cannot pass %s, because farm's own variables can contain tokens: use another name", name)
		case slices.Contains(slices.Concat(folderVariables, threadVariables, gpuVariables), name):
			return fmt.Errorf("--pass-env cannot pass %s, because farm sets it for each run: a task can replace it with --env", name)
		}
	}
	return nil
}

// inheritedVariables returns the variables of this process that commands get, as NAME=VALUE.
func inheritedVariables(cfg Config) (env []string) {
	for _, name := range slices.Concat(searchPaths, inheritedGPUVariables(cfg), cfg.Passed) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}
