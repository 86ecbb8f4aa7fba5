package sqlite

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// mountTable lists the mounts of a process. Its methods take absolute paths without symbolic links.
type mountTable []*mountinfo.Info

// readMounts returns an empty table if /proc is not mounted.
func readMounts() mountTable {
	mounts, _ := mountinfo.GetMounts(nil)
	return mounts
}

// at returns the mount that a path leads to, or the zero Info. The table also lists hidden mounts, and is in no useful
// order, so this method descends from parent to child, as the kernel does.
func (t mountTable) at(path string) mountinfo.Info {
	onPath := slices.DeleteFunc(slices.Clone(t), func(m *mountinfo.Info) bool {
		return !strings.HasPrefix(path+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/")
	})

	// Among the children of a mount, the one that is closest to the root hides the others.
	slices.SortStableFunc(onPath, func(a, b *mountinfo.Info) int { return len(a.Mountpoint) - len(b.Mountpoint) })

	var current mountinfo.Info
	for next := 0; next >= 0 && len(onPath) > 0; {
		current = *onPath[next]
		onPath = slices.Delete(onPath, next, next+1)
		next = slices.IndexFunc(onPath, func(m *mountinfo.Info) bool { return m.Parent == current.ID })
	}
	return current
}

// isAlone reports whether a file is mounted from another directory than the one in which it appears. The -wal and -shm
// files beside it are then not those that its other users see.
func (t mountTable) isAlone(path string) bool {
	file := t.at(path)
	if file.Mountpoint != path {
		return false
	}

	dir := t.at(filepath.Dir(path))
	sameDevice := file.Major == dir.Major && file.Minor == dir.Minor
	covered := filepath.Join(dir.Root, strings.TrimPrefix(path, dir.Mountpoint))
	return !sameDevice || file.Root != covered
}
