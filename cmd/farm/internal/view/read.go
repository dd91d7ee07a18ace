package view

import (
	"encoding/json"
	"fmt"

	"farm/tasks"
)

// ReadJSON is the answer to a successful read of an object.
type ReadJSON struct {
	Namespace         string          `json:"namespace" about:"name of the object"`
	Method            string          `json:"method" about:"name such as Account.Total"`
	DeploymentVersion uint64          `json:"deployment_version" about:"version of the deployment that has run"`
	Value             json.RawMessage `json:"value,omitempty" about:"result of the method, if it has one"`
	Stdout            string          `json:"stdout,omitempty" about:"beginning of its standard output"`
	Stderr            string          `json:"stderr,omitempty" about:"beginning of its standard error"`
}

// Read converts the outcome of a successful read. It returns an error if the result has no JSON.
func Read(info *tasks.Info) (ReadJSON, error) {
	if info.Missing != "" {
		return ReadJSON{}, fmt.Errorf("the result of %s in %s has no JSON: %s", info.Method, info.Namespace, info.Missing)
	}
	return ReadJSON{Namespace: info.Namespace, Method: info.Method, DeploymentVersion: info.DeploymentVersion, Value: info.Value, Stdout: info.Stdout, Stderr: info.Stderr}, nil
}

// Reads returns the sorted methods of a deployment that permit reads.
func Reads(info *tasks.DeploymentInfo) (methods []string) {
	for _, name := range info.Methods {
		if info.Signatures[name].Read {
			methods = append(methods, name)
		}
	}
	return methods
}
