package watch

import "holdfast/node/load"

// Watches describes the open watches.
func (h *V2Hub) Watches() []load.Watch {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.match()
	watches := make([]load.Watch, 0, h.waiting)
	for _, watchers := range h.byPath.Values() {
		for _, w := range watchers.list {
			described := load.Watch{Client: &w.client, Operation: load.V2Watch, Key: w.path}
			if w.pending && w.next.epoch == h.history.epoch {
				described.Lag = int64(h.history.store.Last()-w.next.index) + 1
			}
			watches = append(watches, described)
		}
	}
	return watches
}

// Watches describes the open watches, in no particular order.
func (h *V3Hub) Watches() []load.Watch {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.match()
	watches := make([]load.Watch, 0, h.count)
	for _, group := range h.index.groups {
		for _, w := range group.watches {
			lag := max(h.revision+1-w.unreadFrom(), 0)
			watches = append(watches, load.Watch{Client: &w.stream.client, Operation: load.V3Watch, Key: w.Key, Lag: lag})
		}
	}
	return watches
}
