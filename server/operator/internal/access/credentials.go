package access

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
)

const (
	endpointsKey = "endpoints"
	// previousToken has the ID of the token that was replaced, which stays valid for pods that still use it.
	previousToken = "holdfast.dev/previous-token-id" //nolint:gosec // the name of an annotation

	// A team cannot choose these, because the doctor fails for a token with under 14 days left (HF-26.11).
	tokenLifetime = 60 * 24 * time.Hour
	renewBefore   = 30 * 24 * time.Hour
)

func ownerOf(c *claim) metav1.OwnerReference {
	// BlockOwnerDeletion would need another permission.
	return metav1.OwnerReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: "HoldfastAccess", Name: c.Name, UID: c.UID, Controller: new(true)}
}

// readSecret sets c.secret. It ignores the owner's UID, which changes when both are restored from a backup.
func (r *Reconciler) readSecret(ctx context.Context, c *claim) *problem {
	secret := &corev1.Secret{}
	err := r.Client.Get(ctx, client.ObjectKeyFromObject(c), secret)
	switch owner := metav1.GetControllerOf(secret); {
	case apierrors.IsNotFound(err):
		secret.Namespace, secret.Name = c.Namespace, c.Name
	case err != nil:
		return unknown(reasonPending, err)
	case owner == nil || owner.Kind != ownerOf(c).Kind || owner.Name != c.Name:
		return refuse(reasonSecretConflict, "the Secret %s belongs to something else; delete it, or give this resource another name", c.Name)
	}
	c.secret = secret
	return nil
}

// tokenID returns the public part of the token in a Secret, which has the form hft_ID_SECRET (HF-14.3).
func tokenID(secret *corev1.Secret) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(string(secret.Data[admin.TokenKey]), "hft_"), "_")
	return id
}

// pruneTokens revokes the operator's tokens that are no longer in use, and returns the others by ID. A team
// can write to its Secret, so the Secret decides only about the tokens that have its resource's name.
func pruneTokens(ctx context.Context, c *admin.Client, claims []*claim) (map[string]*v1.ApiToken, error) {
	owners := map[string]*claim{}
	for _, claim := range claims {
		if claim.granted() && claim.Spec.ServiceAccount == "" {
			owners[idOf(claim.HoldfastAccess)] = claim
		}
	}
	kept := map[string]*v1.ApiToken{}
	for request := (&v1.ListTokensRequest{PageSize: 1000}); ; {
		page, err := call(ctx, c, api.AuthServiceClient.ListTokens, request)
		if err != nil {
			return nil, err
		}
		for _, token := range page.GetTokens() {
			id, owner := token.GetId(), owners[token.GetName()]
			switch {
			case !managedName.MatchString(token.GetName()):
			case owner != nil && (owner.secret == nil || id == tokenID(owner.secret) || id == owner.secret.Annotations[previousToken]):
				kept[id] = token
			default:
				if _, err := call(ctx, c, api.AuthServiceClient.RevokeToken, &v1.RevokeTokenRequest{Id: id}); err != nil {
					return nil, err
				}
			}
		}
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" {
			return kept, nil
		}
	}
}

// updateSecret writes a claim's Secret. If the access has been withdrawn, it only removes the token, so that
// pods that mount the Secret still start.
func (r *Reconciler) updateSecret(ctx context.Context, holdfast *admin.Client, connection *v1alpha1.Connection, c *claim, tokens map[string]*v1.ApiToken) error {
	secret := c.secret.DeepCopy()
	if c.granted() {
		if secret.Data == nil {
			secret.Data = map[string][]byte{}
		}
		secret.OwnerReferences = []metav1.OwnerReference{ownerOf(c)}
		secret.Data[endpointsKey], secret.Data[admin.CAKey] = []byte(strings.Join(connection.Endpoints, ",")), holdfast.CA
	}
	token := tokens[tokenID(secret)]
	if !c.granted() || c.Spec.ServiceAccount != "" {
		token = nil
		delete(secret.Data, admin.TokenKey)
	} else if token.GetName() != idOf(c.HoldfastAccess) || time.Until(token.GetExpireTime().AsTime()) < renewBefore {
		metav1.SetMetaDataAnnotation(&secret.ObjectMeta, previousToken, token.GetId())
		// Without the dry run, a Secret that cannot be written would cost a token in every pass.
		secret.Data[admin.TokenKey] = []byte("pending")
		if err := write(ctx, client.NewDryRunClient(r.Client), secret.DeepCopy()); err != nil {
			return err
		}
		created, err := call(ctx, holdfast, api.AuthServiceClient.CreateToken, &v1.CreateTokenRequest{Name: idOf(c.HoldfastAccess), Ttl: durationpb.New(tokenLifetime)})
		if err != nil {
			return err
		}
		token, secret.Data[admin.TokenKey] = created.GetToken(), []byte(created.GetSecret())
	}
	if !equality.Semantic.DeepEqual(secret, c.secret) {
		if err := write(ctx, r.Client, secret); err != nil {
			return err
		}
	}
	if token != nil {
		c.tokenExpiry = token.GetExpireTime().AsTime()
	}
	return nil
}

// write fails if the Secret has been created or changed since it was read.
func write(ctx context.Context, c client.Client, secret *corev1.Secret) error {
	if secret.ResourceVersion == "" {
		return c.Create(ctx, secret)
	}
	return c.Update(ctx, secret)
}
