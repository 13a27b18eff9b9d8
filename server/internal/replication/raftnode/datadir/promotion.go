package datadir

import (
	"fmt"
	"strings"
)

// Files that a promotion adds to a data directory (HF-25).
const (
	PromotionVoteFile  = "promotion-vote"  // on a standby: the ID of the candidate that it last voted for
	PromotionPeersFile = "promotion-peers" // on a former standby: peer addresses of the new incarnation
)

// AsPromotionOf returns in with a RecoveryID that names the epoch whose standby was promoted. The other
// standbys of that epoch thereby learn from a handshake that they should join it.
func (in Incarnation) AsPromotionOf(epoch uint32) Incarnation {
	in.RecoveryID += promotionSuffix(epoch)
	return in
}

// IsPromotionOf reports whether in was started by promoting a standby of other.
func (in Incarnation) IsPromotionOf(other Incarnation) bool {
	return in.Supersedes(other) && strings.HasSuffix(in.RecoveryID, promotionSuffix(other.Epoch))
}

// IsPromotion reports whether in was started by promoting a standby.
func (in Incarnation) IsPromotion() bool { return strings.Contains(in.RecoveryID, promotionMark) }

const promotionMark = "-p"

func promotionSuffix(epoch uint32) string { return fmt.Sprint(promotionMark, epoch) }
