package fsm

import "github.com/oarlock/oarlock/fsm/fsmpb"

// claim accepts or rejects a claim. A rejected claim changes nothing and is not an error.
func (ab *applyBatch) claim(c *fsmpb.Claim) error {
	r, err := claimRequest(c)
	if err != nil {
		return err
	}
	last := ab.state.claim
	if !last.Accepts(r) {
		ab.out.Claim = &ClaimResult{Current: last}
		return nil
	}
	minted := last.Token
	if !r.Keep {
		minted = ab.nextToken()
		ab.recordWait(last.Token, r.Waited)
	}
	ab.setClaim(last.After(r, minted))
	ab.out.Claim = &ClaimResult{Accepted: true, Current: ab.state.claim}
	ab.emit(Event{Kind: Claimed, Token: ab.state.claim.Token})
	return nil
}

// release records the silences and ends the claim: no stamp is accepted until the next one.
func (ab *applyBatch) release(r *fsmpb.Release) *fsmpb.Result {
	res := ab.checkpoint(r.Sessions, false)
	c := ab.state.claim
	c.Released = true
	ab.setClaim(c)
	ab.emit(Event{Kind: Released, Token: c.Token})
	return res
}

// raise raises the cluster's version and never lowers it. The caller has checked that this machine
// knows the version.
func (ab *applyBatch) raise(version uint32) *fsmpb.Result {
	if version > ab.state.counters.version {
		ab.state.counters.version = version
		ab.emit(Event{Kind: Raised})
	}
	return status(fsmpb.Result_OK)
}

func (ab *applyBatch) setClaim(c Claim) {
	ab.state.claim = c
	ab.val = appendClaim(ab.val[:0], c)
	ab.set(ab.gen.key(ab.key[:0], kindClaim))
}
