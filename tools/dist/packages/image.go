package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// imageUser is the user and group of a container. The manifests for Kubernetes have the same
// number.
const imageUser = 65532

// imageFiles returns the only layer of the image.
func imageFiles(files fileTree) fileTree {
	layer := fileTree{
		"usr/bin/farm": files["farm"],
		"var/lib/farm": {folder: true, mode: 0o700, owner: imageUser},
		"tmp":          {folder: true, mode: 0o1777},
	}
	layer["usr/share/doc/farm/"+path.Base(licensesFile)] = files[licensesFile]
	layer.add("etc/passwd", fmt.Appendf(nil, "farm:x:%d:%[1]d::/var/lib/farm:\n", imageUser))
	layer.add("etc/group", fmt.Appendf(nil, "farm:x:%d:\n", imageUser))
	return layer
}

// writeImage writes an archive of an OCI image layout. It also has the manifest.json of
// "docker save".
func (r *release) writeImage(p platform, files fileTree) error {
	root, err := imageFiles(files).tar("", r.time)
	if err != nil {
		return err
	}
	layout, target, schema := fileTree{}, oci.Platform{OS: p.os, Architecture: p.arch}, specs.Versioned{SchemaVersion: 2}
	layer := layout.addBlob(oci.MediaTypeImageLayerGzip, compress(root))
	config := layout.addBlob(oci.MediaTypeImageConfig, mustJSON(oci.Image{
		Created:  &r.time,
		Platform: target,
		RootFS:   oci.RootFS{Type: "layers", DiffIDs: []digest.Digest{digest.FromBytes(root)}},
		Config: oci.ImageConfig{
			User:         fmt.Sprintf("%d:%[1]d", imageUser),
			Entrypoint:   []string{"/usr/bin/farm"},
			Env:          []string{"PATH=/usr/bin", "FARM_NODE_DATA=/var/lib/farm/data"},
			WorkingDir:   "/var/lib/farm",
			Volumes:      map[string]struct{}{"/var/lib/farm": {}},
			ExposedPorts: map[string]struct{}{"7400/tcp": {}, "7401/tcp": {}, "7402/tcp": {}},
			Labels:       map[string]string{oci.AnnotationTitle: "farm", oci.AnnotationVersion: r.version},
		},
	}))
	manifest := layout.addBlob(oci.MediaTypeImageManifest, mustJSON(oci.Manifest{
		Versioned: schema, MediaType: oci.MediaTypeImageManifest, Config: config, Layers: []oci.Descriptor{layer},
	}))
	tag := strings.ReplaceAll(r.version, "+", "_") // tags cannot have a plus sign
	name := "localhost/farm:" + tag
	manifest.Platform = &target
	manifest.Annotations = map[string]string{oci.AnnotationRefName: tag, "io.containerd.image.name": name}
	layout.add(oci.ImageIndexFile, mustJSON(oci.Index{Versioned: schema, MediaType: oci.MediaTypeImageIndex, Manifests: []oci.Descriptor{manifest}}))
	layout.add(oci.ImageLayoutFile, mustJSON(oci.ImageLayout{Version: oci.ImageLayoutVersion}))
	layout.add("manifest.json", mustJSON([]map[string]any{{"Config": blobPath(config), "RepoTags": []string{name}, "Layers": []string{blobPath(layer)}}}))
	archive, err := layout.tar("", r.time)
	if err != nil {
		return err
	}
	return os.WriteFile(r.path(p, ".oci.tar"), archive, 0o644)
}

func (t fileTree) addBlob(mediaType string, data []byte) oci.Descriptor {
	d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	t.add(blobPath(d), data)
	return d
}

func blobPath(d oci.Descriptor) string {
	return path.Join(oci.ImageBlobsDir, d.Digest.Algorithm().String(), d.Digest.Encoded())
}

func mustJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}
