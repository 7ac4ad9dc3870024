package tree

import "strings"

// Parent returns the directory that contains path, which is "/" at the top level.
func Parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// ValidPath reports whether path is canonical (see Node.Path) and within MaxPathBytes and MaxDepth.
func ValidPath(path string) bool {
	depth, canonical := CountComponents(path)
	return canonical && depth <= MaxDepth && len(path) <= MaxPathBytes
}

// CountComponents returns the number of components in path, and whether path is canonical (see Node.Path).
func CountComponents(path string) (depth int, canonical bool) {
	if path == "/" {
		return 0, true
	}
	if path == "" || path[0] != '/' {
		return 0, false
	}

	// Each component reaches from a slash to the next one, or to the end of the path.
	for slash := 0; slash < len(path); {
		end := slash + 1
		for end < len(path) && path[end] != '/' {
			end++
		}
		switch path[slash+1 : end] {
		case "", ".", "..":
			return 0, false
		}
		depth++
		slash = end
	}
	return depth, true
}

// Below reports whether path is a descendant of the directory dir.
func Below(path, dir string) bool {
	if dir == "/" {
		return len(path) > 1
	}
	return len(path) > len(dir) && path[len(dir)] == '/' && path[:len(dir)] == dir
}

// HiddenBelow reports whether a component of path below dir starts with "_", which hides the path from a listing or
// watch of dir. path must be a descendant of dir.
func HiddenBelow(path, dir string) bool {
	relative := path[len(strings.TrimSuffix(dir, "/")):]
	return strings.Contains(relative, "/_")
}
