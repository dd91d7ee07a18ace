// Command generate writes both versions of the messages in edits.txt, for the Open and the Opaque API. Its argument is a
// folder, which gets the code and an overlay that adds it to testdata/messages.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/bufbuild/protocompile"
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/pluginpb"
)

const head = `edition = "2023"; package %s; option go_package = "example.com/pb";
enum Color { NONE = 0; RED = 1; }
message Entry { string key = 1; int64 value = 2; }
message Item { %s }
`

// export lets the judge find the types of a package.
const export = `
func Types() (list []reflect.Type) {
	for i := range file_%[1]s_proto_msgTypes {
		for _, wrapper := range file_%[1]s_proto_msgTypes[i].OneofWrappers {
			list = append(list, reflect.TypeOf(wrapper).Elem())
		}
	}
	return list
}
`

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	edits := strings.Split(strings.TrimSpace(string(must(os.ReadFile("testdata/messages/edits.txt")))), "\n")[1:]
	replaced := map[string]string{}
	for _, api := range []string{"open", "opaque"} {
		for version, item := range []string{"int64 n = 1;", "string note = 2; int64 n = 1;"} {
			name := fmt.Sprint(api, version+1)
			source := fmt.Sprintf(head, name, item)
			for _, line := range edits {
				columns := strings.Split(line, " | ")
				source += fmt.Sprintf("message %s { %s }\n", columns[0], columns[1+version])
			}
			path := filepath.Join(os.Args[1], name+".go")
			must(0, os.WriteFile(path, []byte(goCode(name+".proto", source, api)+fmt.Sprintf(export, name)), 0o600))
			replaced["testdata/messages/"+name+"/pb.go"] = path
		}
	}
	must(0, os.WriteFile(filepath.Join(os.Args[1], "overlay.json"), must(json.Marshal(map[string]any{"Replace": replaced})), 0o600))
}

func goCode(file, source, api string) string {
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(map[string]string{file: source})}
	compiled := must((&protocompile.Compiler{Resolver: resolver}).Compile(context.Background(), file))
	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{file}, Parameter: new("default_api_level=API_" + strings.ToUpper(api))}
	request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(compiled[0]))
	plugin := must(protogen.Options{}.New(request))
	gengo.GenerateFile(plugin, plugin.Files[0])
	return plugin.Response().File[0].GetContent()
}
