variable "name" {
  description = "Name of the cluster and prefix of its resources. It must be unique in the account and region, and cannot be changed."
  type        = string
  default     = "holdfast"
  nullable    = false

  validation {
    condition     = can(regex("^[a-z](-?[a-z0-9])+$", var.name)) && length(var.name) <= 24 && !can(regex("^(internal|sg)(-|$)", var.name))
    error_message = "name must be 2 to 24 lowercase letters, digits and single inner hyphens, and start with a letter. AWS reserves the prefixes internal- and sg-."
  }
}

variable "vpc_id" {
  description = "VPC of the cluster. DNS support and DNS host names must be enabled."
  type        = string
  nullable    = false
}

variable "subnet_ids" {
  description = "Three private subnets in different availability zones, with access to the AWS APIs."
  type        = list(string)
  nullable    = false

  validation {
    condition     = length(var.subnet_ids) == 3
    error_message = "subnet_ids must list exactly 3 subnets."
  }
}

variable "client_cidrs" {
  description = "IPv4 ranges that may connect to the client port of the load balancer and the nodes."
  type        = list(string)
  nullable    = false

  validation {
    condition     = length(var.client_cidrs) > 0 && alltrue([for c in var.client_cidrs : can(cidrnetmask(c)) && try(cidrsubnet(c, 0, 0) == c, false)])
    error_message = "client_cidrs must list at least one IPv4 network, such as 10.0.0.0/16."
  }
}

variable "package_url" {
  description = "S3 URL of the rpm from `make release`. Every new instance downloads it."
  type        = string
  nullable    = false

  validation {
    condition     = can(regex("^s3://[a-z0-9.-]+/[A-Za-z0-9/._+-]+_(amd64|arm64)\\.rpm$", var.package_url))
    error_message = "package_url must have the form s3://BUCKET/KEY, and end in _amd64.rpm or _arm64.rpm."
  }
}

variable "package_sha256" {
  description = "SHA-256 checksum of the rpm, from checksums.txt."
  type        = string
  nullable    = false

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package_sha256))
    error_message = "package_sha256 must be 64 lowercase hexadecimal digits."
  }
}

variable "node_count" {
  description = "Number of nodes: 3 or 5."
  type        = number
  default     = 3
  nullable    = false

  # Allowing 7 would let one apply remove a majority.
  validation {
    condition     = contains([3, 5], var.node_count)
    error_message = "node_count must be 3 or 5."
  }
}

variable "instance_type" {
  description = "Nitro instance type with the architecture of the package."
  type        = string
  default     = "m7g.large"
  nullable    = false
}

variable "ami_id" {
  description = "Image based on the standard Amazon Linux 2023. The default is the latest at the time of the plan."
  type        = string
  default     = null

  validation {
    condition     = var.ami_id == null || can(regex("^ami-[0-9a-f]+$", var.ami_id))
    error_message = "ami_id must have the form ami-0123456789abcdef0."
  }
}

variable "volume" {
  description = "Size in GiB, IOPS, and throughput in MiB/s of each node's gp3 data volume."
  type        = map(number) # An object type would silently drop a misspelled attribute.
  default     = {}
  nullable    = false

  validation {
    condition     = length(setsubtract(keys(var.volume), ["size", "iops", "throughput"])) == 0
    error_message = "volume can have only size, iops and throughput."
  }
  validation {
    condition     = try(var.volume.size >= 10 && var.volume.size <= 16384, true)
    error_message = "volume.size must be between 10 and 16384 GiB."
  }
  validation {
    condition     = try(var.volume.iops >= 3000 && var.volume.iops <= min(16000, 500 * merge(local.default_volume, var.volume).size), true)
    error_message = "volume.iops must be between 3000 and 16000, and at most 500 per GiB."
  }
  validation {
    condition     = try(var.volume.throughput >= 125 && var.volume.throughput <= min(1000, merge(local.default_volume, var.volume).iops / 4), true)
    error_message = "volume.throughput must be between 125 and 1000 MiB/s, and at most a quarter of the IOPS."
  }
}

variable "dns" {
  description = "Existing Route 53 zone, and the cluster's full name in it. The default is a new private zone, NAME.internal."
  type        = object({ zone_id = string, name = string })
  default     = null

  validation {
    condition     = var.dns == null || can(regex("^([a-z0-9-]{1,63}\\.)+[a-z0-9-]{1,63}$", var.dns.name))
    error_message = "dns.name must be a lowercase DNS name without a trailing dot."
  }
}

variable "metrics_cidrs" {
  description = "IPv4 ranges that may connect to the admin port, for example to scrape metrics."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for c in var.metrics_cidrs : can(cidrnetmask(c)) && try(cidrsubnet(c, 0, 0) == c, false)])
    error_message = "metrics_cidrs must list IPv4 networks, such as 10.0.0.0/16."
  }
}

variable "https_egress_cidrs" {
  description = "IPv4 ranges that nodes may reach on port 443, besides S3. They must cover the AWS APIs and any OIDC provider."
  type        = list(string)
  default     = ["0.0.0.0/0"]
  nullable    = false

  validation {
    condition     = length(var.https_egress_cidrs) > 0 && alltrue([for c in var.https_egress_cidrs : can(cidrnetmask(c)) && try(cidrsubnet(c, 0, 0) == c, false)])
    error_message = "https_egress_cidrs must list at least one IPv4 network, such as 10.0.0.0/16."
  }
}

variable "alarm_actions" {
  description = "ARNs, such as SNS topics, to notify when an alarm starts and ends."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = length(var.alarm_actions) <= 5 && alltrue([for a in var.alarm_actions : startswith(a, "arn:")])
    error_message = "alarm_actions must have at most 5 entries, and each must be an ARN that starts with arn:."
  }
}

variable "log_retention_days" {
  description = "Days for which CloudWatch keeps the server and audit logs. It must be a period that CloudWatch offers."
  type        = number
  default     = 365
  nullable    = false
}

variable "xray" {
  description = "Whether to send traces to X-Ray."
  type        = bool
  default     = true
  nullable    = false
}

variable "settings" {
  description = "Further server settings, in the structure of the configuration file. They are stored in user data, so they must not contain secrets."
  type        = any
  default     = {}
  nullable    = false

  validation {
    condition     = can(keys(var.settings)) && length(base64encode(yamlencode(var.settings))) <= 8192
    error_message = "settings must be an object of at most 6 KiB as YAML, because EC2 limits user data to 16 KiB."
  }
  validation {
    condition = length(setintersection(local.reserved_settings, try(flatten([
      for section, value in var.settings : [section, [for key in try(keys(value), []) : "${section}.${key}"]]
    ]), []))) == 0
    error_message = "settings must not contain the keys that the module manages: ${join(", ", local.reserved_settings)}."
  }
  validation {
    condition     = try(length(regexall("^([1-4]?[0-9]|5[0-5])s$", var.settings.drain)) > 0, true)
    error_message = "settings.drain must be written in seconds and be at most 55s, because systemd kills the server after 60s."
  }
}

variable "force_destroy" {
  description = "Whether a destroy also deletes the backups, logs and secrets, schedules the key for deletion, and takes no final snapshots."
  type        = bool
  default     = false
  nullable    = false
}

variable "tags" {
  description = "Tags for the resources."
  type        = map(string)
  default     = {}
  nullable    = false
}
