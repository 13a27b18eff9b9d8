package testenv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// command prepares the container's files, and returns its arguments and environment.
func (s *sandbox) command(ctx context.Context) (args, env []string, _ error) {
	localize, err := s.mount(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := s.mountServiceAccount(ctx); err != nil {
		return nil, nil, err
	}
	container := s.pod.Spec.Containers[0]
	variables := map[string]string{}
	for _, source := range container.EnvFrom {
		// A cache could miss a ConfigMap that was created before the pod.
		var config corev1.ConfigMap
		if err := s.client.Get(ctx, s.sibling(source.ConfigMapRef.Name), &config); err != nil && (source.ConfigMapRef.Optional == nil || client.IgnoreNotFound(err) != nil) {
			return nil, nil, err
		}
		maps.Copy(variables, config.Data)
	}
	for _, variable := range container.Env {
		variables[variable.Name] = variable.Value
		if variable.ValueFrom != nil {
			variables[variable.Name] = s.field(variable.ValueFrom.FieldRef.FieldPath)
		}
	}
	for _, arg := range container.Args {
		for name, value := range variables {
			arg = strings.ReplaceAll(arg, "$("+name+")", value)
		}
		// Clients keep using the DNS name, which the certificate has.
		if host, ok := strings.CutPrefix(arg, "--advertise="); ok && serverHost.MatchString(host) {
			env = append(env, "HOLDFAST_CLIENT_ADVERTISE=https://"+net.JoinHostPort(host, "7480"))
		}
		args = append(args, localize(arg))
	}
	for name, value := range variables {
		env = append(env, name+"="+localize(value))
	}
	return args, env, nil
}

func (s *sandbox) sibling(name string) client.ObjectKey {
	return client.ObjectKey{Namespace: s.key.Namespace, Name: name}
}

// field implements the downward API.
func (s *sandbox) field(path string) string {
	if annotation, ok := strings.CutPrefix(path, "metadata.annotations['"); ok {
		return s.pod.Annotations[strings.TrimSuffix(annotation, "']")]
	}
	return map[string]string{"metadata.name": s.pod.Name, "status.podIP": s.address(s.key)}[path]
}

func (s *sandbox) localDir(name string) string {
	return filepath.Join(s.dir, s.key.Namespace, string(s.pod.UID), name)
}

// mount writes or updates the files of the container's volumes. It returns a function that translates the
// container's paths and addresses in a text.
func (s *sandbox) mount(ctx context.Context) (localize func(string) string, _ error) {
	dirs := map[string]string{}
	for _, volume := range s.pod.Spec.Volumes {
		dirs[volume.Name] = s.localDir(volume.Name)
		if source := volume.PersistentVolumeClaim; source != nil {
			var claim corev1.PersistentVolumeClaim
			if err := s.reader().Get(ctx, s.sibling(source.ClaimName), &claim); err != nil {
				return nil, err
			}
			if s.process == nil && (claim.Status.Phase != corev1.ClaimBound || claim.DeletionTimestamp != nil) {
				return nil, fmt.Errorf("the claim %s is not usable", claim.Name)
			}
			dirs[volume.Name] = s.VolumeDir(&claim)
		}
	}
	replacements := []string{
		"0.0.0.0", s.address(s.key), serviceAccountDir, s.localDir("account"), "https://kubernetes.default.svc/", strings.TrimSuffix(s.config.Host, "/") + "/",
	}
	for _, mount := range s.pod.Spec.Containers[0].VolumeMounts {
		replacements = append(replacements, mount.MountPath, dirs[mount.Name])
	}
	replacer := strings.NewReplacer(replacements...)
	localize = func(text string) string { return s.resolve(replacer.Replace(text)) }

	for _, volume := range s.pod.Spec.Volumes {
		files, err := s.files(ctx, volume, localize)
		if err = errors.Join(err, writeFiles(dirs[volume.Name], files)); err != nil {
			return nil, err
		}
	}
	return localize, nil
}

// reader is exact before a container starts, and cheap while it runs.
func (s *sandbox) reader() client.Reader {
	if s.process == nil {
		return s.client
	}
	return s.cache
}

func (s *sandbox) files(ctx context.Context, volume corev1.Volume, localize func(string) string) (map[string][]byte, error) {
	files := map[string][]byte{}
	switch {
	case volume.Secret != nil:
		var secret corev1.Secret
		err := s.reader().Get(ctx, s.sibling(volume.Secret.SecretName), &secret)
		return secret.Data, err
	case s.process != nil: // Nodes read their settings once.
	case volume.ConfigMap != nil:
		var config corev1.ConfigMap
		if err := s.reader().Get(ctx, s.sibling(volume.ConfigMap.Name), &config); err != nil {
			return nil, err
		}
		for name, text := range config.Data {
			files[name] = []byte(localize(text))
		}
	case volume.DownwardAPI != nil:
		for _, item := range volume.DownwardAPI.Items {
			files[item.Path] = []byte(localize(s.field(item.FieldRef.FieldPath)))
		}
	}
	return files, nil
}

func (s *sandbox) mountServiceAccount(ctx context.Context) error {
	if automount := s.pod.Spec.AutomountServiceAccountToken; automount == nil || !*automount {
		return nil
	}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.key.Namespace, Name: s.pod.Spec.ServiceAccountName}}
	var request authenticationv1.TokenRequest
	if err := s.client.SubResource("token").Create(ctx, account, &request); err != nil {
		return err
	}
	return writeFiles(s.localDir("account"), map[string][]byte{"token": []byte(request.Status.Token), "ca.crt": s.config.CAData})
}

// writeFiles replaces the files that differ, each atomically.
func writeFiles(dir string, files map[string][]byte) error {
	err := os.MkdirAll(dir, 0o700)
	for name, data := range files {
		path := filepath.Join(dir, name)
		if old, _ := os.ReadFile(path); old == nil || !bytes.Equal(old, data) {
			err = errors.Join(err, os.WriteFile(path+".new", data, 0o600), os.Rename(path+".new", path))
		}
	}
	return err
}
