package limits

// probe duplicates note.Probe, because the store's packages cannot import sim/internal/note.
const probe = 5

//go:wasmimport sim note
func hostNote(kind int32, text string)

func report(text string) { hostNote(probe, text) }
