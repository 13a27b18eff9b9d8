#!/bin/bash
# Prepares and starts the server on every boot. systemd repeats it until it succeeds.
set -euo pipefail
source /opt/holdfast/env

install_package() {
	local package=/var/cache/holdfast.rpm
	aws s3 cp --only-show-errors "$PACKAGE_URL" "$package"
	sha256sum --check --quiet <<< "$PACKAGE_SHA256  $package"
	dnf install --assumeyes --quiet --disablerepo='*' "$package"
	install -m 0640 -g holdfast /opt/holdfast/holdfast.yaml /etc/holdfast/holdfast.yaml
	touch /opt/holdfast/installed
}

mount_volume() {
	local device=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${VOLUME_ID/-/}
	if [[ ! -b $device ]]; then
		# This fails until the previous instance has released the volume. Never force a detachment.
		aws ec2 attach-volume --volume-id "$VOLUME_ID" --device /dev/sdf \
			--instance-id "$(< /var/lib/cloud/data/instance-id)" > /dev/null
		for _ in {1..60}; do [[ -b $device ]] || sleep 1; done
	fi
	# Without -f, mkfs.xfs refuses to overwrite a file system, even if blkid failed for another reason.
	blkid --probe "$device" > /dev/null || mkfs.xfs -q "$device"
	mkdir -p /var/lib/holdfast
	mount -t xfs -o noatime,nodev,nosuid,noexec "$device" /var/lib/holdfast
}

# A new cluster would grant the held locks of the one that wrote the backups. The server checks
# this too, but only for complete base backups (HF-10.9).
forbid_second_bootstrap() {
	local page
	# An empty page may be followed by others, for example after many delete markers.
	page=$(aws s3api list-objects-v2 --bucket "$BACKUP_BUCKET" --prefix backups/ --max-keys 1 --no-paginate \
		--query '[KeyCount, IsTruncated]' --output text)
	if [[ $page != $'0\tFalse' ]]; then
		echo "backups exist, so this empty node waits for a running or restored cluster"
		echo HOLDFAST_BOOTSTRAP_EXPECT=0 >> /etc/holdfast/holdfast.env
	fi
}

[[ -e /opt/holdfast/installed ]] || install_package
[[ -e /etc/holdfast/admin.token ]] || bash /opt/holdfast/credentials.sh
holdfast config check /etc/holdfast/holdfast.yaml
mountpoint -q /var/lib/holdfast || mount_volume
xfs_growfs /var/lib/holdfast > /dev/null
chown -R holdfast: /var/lib/holdfast # the user's ID can differ between instances
echo "AWS_REGION=$AWS_REGION" > /etc/holdfast/holdfast.env
[[ -e /var/lib/holdfast/data/raft.db ]] || forbid_second_bootstrap
systemctl start holdfast
