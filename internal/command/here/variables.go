package here

import (
	"os"
	"slices"
	"strings"
)

// These are the environment variables that a command inherits. The lists have whole names instead
// of patterns such as *_PATH, because a name such as VAULT_TOKEN_PATH can lead to a secret.
const (
	searchPaths = `
	PATH LD_LIBRARY_PATH DYLD_LIBRARY_PATH DYLD_FALLBACK_LIBRARY_PATH MANPATH XDG_DATA_DIRS
	LIBRARY_PATH LD_RUN_PATH CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH PKG_CONFIG_PATH CMAKE_PREFIX_PATH ACLOCAL_PATH
	PYTHONPATH PYTHONHOME PYTHONUSERBASE PYTHONNOUSERSITE VIRTUAL_ENV CONDA_PREFIX CONDA_DEFAULT_ENV EBPYTHONPREFIXES
	R_HOME R_LIBS R_LIBS_USER R_LIBS_SITE JULIA_DEPOT_PATH JULIA_LOAD_PATH JULIA_PROJECT MATLABPATH OCTAVE_PATH
	JAVA_HOME CLASSPATH PERL5LIB PERLLIB RUBYLIB GEM_HOME GEM_PATH NODE_PATH LUA_PATH LUA_CPATH TCLLIBPATH
	CUDA_HOME CUDA_PATH ROCM_PATH HIP_PATH MKLROOT MPI_HOME I_MPI_ROOT OPAL_PREFIX FI_PROVIDER_PATH
	HDF5_PLUGIN_PATH GDAL_DATA GDAL_DRIVER_PATH PROJ_DATA PROJ_LIB
	MODULEPATH MODULESHOME LOADEDMODULES _LMFILES_`

	personal = `
	HOME USER LOGNAME SHELL XDG_CONFIG_HOME XDG_CONFIG_DIRS XDG_DATA_HOME XDG_CACHE_HOME XDG_STATE_HOME
	TZ LANG LANGUAGE LOCPATH LC_ALL LC_COLLATE LC_CTYPE LC_MESSAGES LC_MONETARY LC_NUMERIC LC_TIME
	LC_ADDRESS LC_IDENTIFICATION LC_MEASUREMENT LC_NAME LC_PAPER LC_TELEPHONE
	CONDA_EXE CONDA_SHLVL MAMBA_EXE MAMBA_ROOT_PREFIX PYENV_ROOT PYENV_VERSION RBENV_ROOT RBENV_VERSION NVM_DIR
	R_PROFILE_USER R_ENVIRON_USER PERL_LOCAL_LIB_ROOT GOROOT GOPATH CARGO_HOME RUSTUP_HOME LMOD_CMD MODULES_CMD SPACK_ROOT SPACK_ENV
	` + threadLimit

	// threadLimit is the one variable that Changed ignores. It changes no result, and the stored
	// environments of jobs from earlier releases lack it.
	threadLimit = "OMP_THREAD_LIMIT"
)

// SearchPaths returns the names of the variables with which modules and environments tell programs
// where their libraries and data are. A command in a private folder gets them from its worker.
func SearchPaths() []string { return strings.Fields(searchPaths) }

// Variables returns the names of the variables that commands get from their client: the search
// paths, and those for the user, the locale and the managers of environments.
func Variables() []string { return strings.Fields(searchPaths + personal) }

// Environment returns the Variables of this process as sorted texts NAME=VALUE.
func Environment() (env []string) {
	for _, name := range Variables() {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	slices.Sort(env)
	return env
}

// Changed returns the name of a variable in which this process differs from an earlier result of
// Environment, or "".
func Changed(earlier []string) string {
	now := Environment()
	for _, v := range slices.Concat(now, earlier) {
		name, _, _ := strings.Cut(v, "=")
		inBoth := slices.Contains(now, v) && slices.Contains(earlier, v)
		if !inBoth && name != threadLimit {
			return name
		}
	}
	return ""
}
