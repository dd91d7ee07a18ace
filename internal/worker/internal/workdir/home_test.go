package workdir

import (
	"os"
	"testing"
)

func TestEachCallGetsAnEmptyHome(t *testing.T) {
	r := newRig(t, Config{})
	outside := tree{"precious": "x"}.write(t, t.TempDir())
	var mode os.FileMode
	for _, use := range []func(f *Folder, path string){
		func(f *Folder, path string) {
			tree{".cache/a": "x", "b": ""}.write(t, path)
			must(t, os.Chmod(path, 0o500))
			f.Release()
		},
		func(f *Folder, path string) {
			must(t, os.Remove(path), os.Symlink(outside, path))
			f.Release()
		},
		func(f *Folder, path string) { // a stranger writes while the folder is idle
			name := path[len(f.Temp()):]
			must(t, os.Chtimes(path, backdatedNow(), backdatedNow()))
			f.Release()
			must(t, os.WriteFile(f.Temp()+name+"/late", nil, 0o600))
		},
		func(f *Folder, _ string) { f.Release() },
	} {
		for which := range 2 {
			f := r.prepared(Contents{})
			home, err := f.MakeHome()
			must(t, err)
			paths := []string{home, f.Scratch()}
			for _, path := range paths {
				expectTree(t, path, tree{})
				info, err := os.Lstat(path)
				must(t, err)
				if mode != 0 && info.Mode() != mode {
					t.Errorf("%s has the mode %v, want %v", path, info.Mode(), mode)
				}
				mode = info.Mode()
			}
			use(f, paths[which])
		}
	}
	expectTree(t, outside, tree{"precious": "x"})
}
