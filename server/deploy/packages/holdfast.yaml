# The configuration of a Holdfast node. `man holdfast-server` describes the settings as flags, and
# `holdfast config check FILE --print` shows their keys. HOLDFAST_* variables in
# /etc/holdfast/holdfast.env override this file. Check your changes with:
#
#   sudo -u holdfast holdfast config check /etc/holdfast/holdfast.yaml
#
# For a single node that listens on 127.0.0.1, add "bootstrap: true". For a cluster, uncomment and
# edit the settings below instead. Never set bootstrap on a member of a larger cluster: after losing
# its disk, it would create a second cluster.

dir: /var/lib/holdfast

# These settings differ on each node.
#name: n1
#advertise: 10.0.0.1
#zone: zone-a

# These settings are the same on all nodes, and stay in place after the first start.
#listen: 0.0.0.0
#bootstrap_expect: 3
#join: ["10.0.0.1:7481", "10.0.0.2:7481", "10.0.0.3:7481"]
#rejoin: true

# The user holdfast must be able to read these files. See `man holdfast-cert` and
# `man holdfast-auth-generate-admin-token`.
#tls: {dir: /etc/holdfast/tls}
#auth: {admin_token_file: /etc/holdfast/admin.token}

# Encryption at rest is optional, but must be set from the first start. See `man holdfast-encryption-keygen`.
#encryption: {key: /etc/holdfast/encryption.key}
