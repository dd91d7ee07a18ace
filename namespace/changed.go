package namespace

import "farm/engine/cell"

// ChangedVariables returns the sorted names of the package variables that a call of function name in
// program src appears to change. It only reads the source, so use the result only for warnings.
func ChangedVariables(src, name string) []string {
	return cell.NewCompilerFor(cell.VM).ChangedVars(src, name)
}
