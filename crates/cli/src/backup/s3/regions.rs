//! The region of a bucket, and the addresses of AWS's services in it.

use super::credentials::shared_file;
use super::profiles;
use console::terminal::exit::Failure;
use std::path::{Path, PathBuf};

const DEFAULT_REGION: &str = "us-east-1";
/// The partitions of AWS that have a domain of their own, by the start of their regions' names.
const DOMAINS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
    ("us-isof-", "csp.hci.ic.gov"),
];

/// The region that the environment names, itself or through a profile.
pub(super) fn selected(setting: &impl Fn(&str) -> Option<String>) -> Result<String, Failure> {
    if let Some(region) = setting("AWS_REGION").or_else(|| setting("AWS_DEFAULT_REGION")) {
        return Ok(region);
    }
    Ok(of_profile(setting)?.unwrap_or_else(|| DEFAULT_REGION.to_owned()))
}

/// As in AWS's tools, the credentials file takes precedence, and either file may be missing.
fn of_profile(setting: &impl Fn(&str) -> Option<String>) -> Result<Option<String>, Failure> {
    let named_config = setting("AWS_CONFIG_FILE").map(PathBuf::from);
    let profile = match setting("AWS_PROFILE") {
        Some(profile) => profile,
        None if named_config.is_some() => profiles::DEFAULT.to_owned(),
        None => return Ok(None),
    };
    let config = named_config.or_else(|| Some(Path::new(&setting("HOME")?).join(".aws/config")));
    let mut places =
        vec![(shared_file(setting), profile.clone()), (config.clone(), format!("profile {profile}"))];
    if profile == profiles::DEFAULT {
        places.push((config, profile));
    }
    for (path, section) in places {
        let Some(path) = path.filter(|path| path.try_exists().unwrap_or(true)) else { continue };
        let text = super::credentials::read_secret(&path, "profile in")?;
        // A comment may follow the name.
        let region = profiles::value(&text, &section, "region").and_then(|it| it.split_whitespace().next());
        if let Some(region) = region {
            return Ok(Some(region.to_owned()));
        }
    }
    Ok(None)
}

/// The URL of a service, such as `s3`, in a region.
pub(super) fn endpoint(service: &str, region: &str) -> String {
    let partition = DOMAINS.iter().find(|(prefix, _)| region.starts_with(prefix));
    format!("https://{service}.{region}.{}", partition.map_or("amazonaws.com", |(_, domain)| domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_has_its_domain() {
        for (service, region, host) in [
            ("s3", "eu-central-1", "s3.eu-central-1.amazonaws.com"),
            ("sts", "us-gov-west-1", "sts.us-gov-west-1.amazonaws.com"),
            ("s3", "cn-northwest-1", "s3.cn-northwest-1.amazonaws.com.cn"),
            ("sts", "eusc-de-east-1", "sts.eusc-de-east-1.amazonaws.eu"),
            ("s3", "us-iso-east-1", "s3.us-iso-east-1.c2s.ic.gov"),
            ("s3", "us-isob-east-1", "s3.us-isob-east-1.sc2s.sgov.gov"),
            ("s3", "eu-isoe-west-1", "s3.eu-isoe-west-1.cloud.adc-e.uk"),
            ("s3", "us-isof-south-1", "s3.us-isof-south-1.csp.hci.ic.gov"),
        ] {
            assert_eq!(endpoint(service, region), format!("https://{host}"));
        }
    }

    #[test]
    fn a_profile_names_the_region_unless_a_variable_does() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join(".aws");
        let region = |settings: &[(&str, &str)]| {
            let all = [settings, &[("HOME", home.path().to_str().unwrap())]].concat();
            selected(&|name| all.iter().find(|it| it.0 == name).map(|it| it.1.to_owned()))
        };
        let shop = ("AWS_PROFILE", "shop");
        assert_eq!(region(&[shop]).unwrap(), "us-east-1", "there are no files");
        std::fs::create_dir(&dir).unwrap();
        let config = "\u{feff}[default]\r\nregion=eu-west-1\r\n[shop]\r\nregion=no-profile-1\r\n\
            [profile  shop]\r\ns3 =\r\n  region = nested-1\r\nregion = cn-north-1 # Beijing";
        std::fs::write(dir.join("config"), config).unwrap();
        assert_eq!(region(&[shop]).unwrap(), "cn-north-1");
        assert_eq!(region(&[shop, ("AWS_DEFAULT_REGION", "sa-east-1")]).unwrap(), "sa-east-1");
        assert_eq!(region(&[]).unwrap(), "us-east-1", "no file is read without its variable");
        assert_eq!(region(&[("AWS_PROFILE", "default")]).unwrap(), "eu-west-1");
        assert_eq!(
            region(&[("AWS_CONFIG_FILE", dir.join("config").to_str().unwrap())]).unwrap(),
            "eu-west-1"
        );
        assert!(region(&[("AWS_CONFIG_FILE", dir.to_str().unwrap())]).is_err());
        std::fs::write(dir.join("credentials"), "[shop]\nregion = ca-west-1\n").unwrap();
        assert_eq!(region(&[shop]).unwrap(), "ca-west-1");
    }
}
