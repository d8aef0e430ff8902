resource "aws_s3_bucket" "backup" {
  count = var.backup_bucket == "" ? 0 : 1

  bucket              = var.backup_bucket
  object_lock_enabled = var.backup_lock_days > 0
}

resource "aws_s3_bucket_public_access_block" "backup" {
  count = length(aws_s3_bucket.backup)

  bucket                  = aws_s3_bucket.backup[0].id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

# A deletion only adds a delete marker, even with Object Lock. docs/operations/backups.md describes how to remove the markers.
resource "aws_s3_bucket_versioning" "backup" {
  count = length(aws_s3_bucket.backup)

  bucket = aws_s3_bucket.backup[0].id

  versioning_configuration {
    status = "Enabled"
  }
}

# Old object versions expire after 7 days, because they contain the data of erased users.
resource "aws_s3_bucket_lifecycle_configuration" "backup" {
  count = length(aws_s3_bucket.backup)

  bucket = aws_s3_bucket_versioning.backup[0].bucket

  rule {
    id     = "deleted"
    status = "Enabled"

    filter {}

    noncurrent_version_expiration {
      noncurrent_days = 7
    }

    expiration {
      expired_object_delete_marker = true
    }

    abort_incomplete_multipart_upload {
      days_after_initiation = 7
    }
  }
}

resource "aws_s3_bucket_object_lock_configuration" "backup" {
  count = var.backup_lock_days > 0 ? length(aws_s3_bucket.backup) : 0

  bucket = aws_s3_bucket_versioning.backup[0].bucket

  rule {
    default_retention {
      mode = "COMPLIANCE"
      days = var.backup_lock_days
    }
  }
}

resource "aws_iam_role" "backup" {
  count = length(aws_s3_bucket.backup)

  name = "${var.name}-backup"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "backup" {
  count = length(aws_s3_bucket.backup)

  name = "bucket"
  role = aws_iam_role.backup[0].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = ["s3:ListBucket"], Resource = aws_s3_bucket.backup[0].arn },
      { Effect = "Allow", Action = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], Resource = "${aws_s3_bucket.backup[0].arn}/*" },
    ]
  })
}

resource "aws_iam_instance_profile" "backup" {
  count = length(aws_s3_bucket.backup)

  name = "${var.name}-backup"
  role = aws_iam_role.backup[0].name
}
