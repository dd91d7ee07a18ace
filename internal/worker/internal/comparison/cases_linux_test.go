package comparison

// script is a command line for /bin/sh. It starts in a folder with the files of fixture. $PRIVATE
// is the folder in which farm has started it, $DATA is a folder that the worker grants for reading,
// and $PROJECT contains the data of the node.
type script struct {
	name, line string
	// differs reports whether the sandbox must change the outcome; nil: never. farm must then print
	// the note.
	differs func(setting) bool
	note    string
	// succeeds demands exit code 0 although the outcome differs.
	succeeds bool
	// denied means that a shell can report a denial too, which farm cannot tell from one of the
	// sandbox.
	denied bool
}

func inSandbox(s setting) bool { return !s.plain }

func forRoot(s setting) bool { return !s.plain && s.isRoot() }

// inUserNamespace reports whether other users and groups appear as nobody.
func inUserNamespace(s setting) bool { return s.hides && !s.isRoot() }

func withoutMounts(s setting) bool { return !s.plain && !s.hides && !s.isRoot() }

// list prints the files of the private folder.
const list = ` && find . -mindepth 1 -printf '%p %M %U %G %l\n' | sort`

const nobody = "appear as nobody"

var scripts = []script{
	{name: "cp", line: "cp -r tree copy"},
	{name: "cp -a", line: "cp -a tree copy"},
	{name: "cp -a with a group", line: "cp -a team copy", differs: inUserNamespace, note: nobody},
	{name: "cp -a with an access list", line: "cp -a shared copy", differs: inUserNamespace, note: nobody},
	{name: "cp -a with an attribute", line: "cp -a tagged copy"},
	{name: "cp -a into the private folder", line: `cp -a tree "$PRIVATE" && cd "$PRIVATE"` + list},
	{name: "cp -l", line: "cp -rl tree copy"},
	{name: "mv", line: `mv tree "$TMPDIR" && mv "$TMPDIR/tree" moved`},
	{name: "rm", line: "rm -rf tree team"},
	{name: "ln", line: "ln text hard && ln -s text soft && touch -h -d 2001-02-03 soft"},
	{name: "mkdir", line: "mkdir -p -m 2750 a/b && mkfifo -m 600 a/b/pipe && touch inherits/new"},
	{name: "install", line: "install -D -m 750 text bin/tool"},
	{name: "chmod", line: "chmod -R go-rwx tree && chmod +t tree"},
	{name: "chgrp", line: "chgrp 4102 text", differs: inUserNamespace, note: nobody},
	{name: "touch", line: "touch -d 2001-02-03 text && touch -r text new"},
	{name: "touch a file of another user", line: "touch foreign-open"},
	{name: "truncate and dd", line: "truncate -s 3 text && dd if=/dev/zero of=sparse bs=1k seek=9 count=1 && fallocate -l 4096 reserved"},
	{name: "sed -i", line: "sed -i s/one/two/ text"},
	{name: "sed -i with a group", line: "sed -i s/one/two/ team", differs: inUserNamespace, note: nobody},
	{name: "sed -i with an access list", line: "sed -i s/one/two/ shared", differs: inUserNamespace, note: nobody},
	{name: "setfacl", line: "setfacl -m g:4102:rw text && setfacl -d -m g:4102:r tree && touch tree/new && setfacl -b shared", differs: inUserNamespace, note: nobody},
	{name: "sort and split", line: "sort -r -o text text && split -l 1 text part-"},
	{name: "gzip", line: "gzip text && gzip -dk text.gz"},
	{name: "gzip with a group", line: "gzip team", differs: inUserNamespace, note: nobody},
	{name: "xz with a group", line: "xz -0 team", differs: inUserNamespace, note: nobody},
	{name: "tar", line: "tar cf a.tar --sort=name tree && mkdir out && tar xpf a.tar -C out"},
	{name: "tar into the private folder", line: `tar c tree | tar x -C "$PRIVATE" && cd "$PRIVATE"` + list},
	{name: "zip", line: "zip -qry a.zip tree && unzip -q a.zip -d out && rm a.zip"},
	{name: "rsync", line: "rsync -aX tree tagged out/"},
	{name: "rsync with a group", line: "rsync -aA team shared out/", differs: inUserNamespace, note: nobody},
	{name: "git", line: `git init -q "$TMPDIR/r" && cp -a tree "$TMPDIR/r" && cd "$TMPDIR/r" && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a &&
		git clone -q . "$OLDPWD/clone" && cd "$OLDPWD/clone" && git ls-files -s && rm -rf .git`},
	{name: "make", line: `printf 'a b: text\n\tcp text $@\n' >Makefile && make -s -j2 a b && make -q a b`},
	{name: "ssh -G", line: `echo "Include $PWD/of-root" >config && ssh -G -F config example | grep ^port && rm config`, differs: inUserNamespace, note: nobody},
	{name: "Python with multiprocessing", line: `python3 -c 'import multiprocessing as m; print(m.Pool(2).map(abs, [-1, -2]))'`},
	{name: "Python with shutil", line: `python3 -c 'import shutil; shutil.copytree("tree", "copy", symlinks=True); shutil.copy2("tagged", "second")'`},
	{name: "flock, nice and xargs", line: "ls tree | flock lock nice xargs -P 2 -n 1 touch"},
	{name: "kill", line: "sleep 60 & kill $!; wait $!; echo $?; timeout 0.01 sleep 60"},
	{name: "streams", line: "echo one >/dev/null; cat /dev/stdin <text; head -c 2 /dev/zero | od -c"},
	{name: "a missing file", line: "gzip missing"},
	{name: "reading a grant", line: `cp "$DATA/file" copy`},
	{name: "a subfolder of the project", line: `cp text "$PROJECT/out" && rm "$PROJECT/out/text"`},

	{name: "the folder of the project", line: `cp text "$PROJECT" && rm "$PROJECT/text"`, differs: withoutMounts, note: "use a subfolder"},
	{name: "in a folder that cannot be listed", line: `cat "$PROJECT/../secrets/other/file"`, differs: withoutMounts, note: "cannot list"},
	{name: "changing a grant", line: `gzip "$DATA/file" && gzip -d "$DATA/file.gz"`, differs: inSandbox, note: "read-only"},
	{name: "the key of the node", line: `cat "$PROJECT/node/node.key" >/dev/null`, differs: inSandbox, note: "it hides"},
	{name: "setuid", line: "chmod u+s text", differs: inSandbox, note: "setuid", succeeds: true},
	{name: "chown", line: "chown 4200 text || true", differs: forRoot, note: "another owner", succeeds: true, denied: true},
	{name: "reading a file of another user", line: "cat foreign-closed || true", differs: forRoot, note: "root's privileges", succeeds: true, denied: true},
	{name: "an archive of another user", line: `tar c --owner 4200 --group 4200 tree | tar x -C "$PRIVATE" && cd "$PRIVATE" && touch tree/sub/new` + list,
		differs: forRoot, note: "has left root as the owner", succeeds: true},
}

// fixture creates the files of a script. Root runs it, and $OWNER is the user of the setting. The
// groups 4101 and 4102 are further groups of each user.
const fixture = `
mkdir -p tree/sub inherits
printf 'one\nzero\n' | tee text team shared tagged tree/file tree/sub/tool foreign-open foreign-closed >/dev/null
echo 'Port 2222' >of-root
ln -s file tree/link
chown -hR "$OWNER" .
chown 0:0 of-root
chown 4200:4200 foreign-open foreign-closed
chgrp 4101 team inherits
chmod 640 team
chmod 2770 inherits
chmod 750 tree/sub/tool
chmod 666 foreign-open
chmod 600 foreign-closed
setfacl -m g:4102:r shared
python3 -c 'import os; os.setxattr("tagged", "user.origin", b"lab")'
find . -exec touch -h -d 2000-01-02 {} +
`
