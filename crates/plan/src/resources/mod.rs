//! Images, networks, volumes, configs and secrets that services need.

pub mod anonymous_volumes;
pub mod builders;
pub mod encryption;
pub mod host_data;
pub mod host_paths;
pub mod images;
pub mod kept_images;
pub(crate) mod mtu;
pub(crate) mod networks;
pub mod next_image;
pub(crate) mod objects;
pub mod old_images;
pub mod own_names;
pub mod platforms;
pub mod project_files;
pub(crate) mod recreated;
pub mod volumes;
