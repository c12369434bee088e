package feed

import "github.com/oarlock/oarlock/node/internal/wire"

// ApplyPage announces a page of changes as if another node had sent it. It is for tests.
func (f *Feed) ApplyPage(page *wire.ChangesPage) { f.applyPage(page) }
