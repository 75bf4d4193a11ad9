//! Reports Cinder volumes that are not boot volumes, together with the hosts that use them.

use crate::conversion::at;

use super::functions::LocatedValue;
use super::translator::Translator;
use super::types;

/// Adds a comment for each attachment to its host. The general report covers the volumes
/// themselves.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    for name in translator.of_type(types::VOLUME_ATTACHMENT) {
        let server = translator.peek(&name, "instance_uuid");
        let group = server
            .as_ref()
            .and_then(LocatedValue::resource)
            .and_then(|server| translator.group_of(server));
        let here = group.map_or_else(|| at([]), |group| at(["x-hosts", &group]));
        // This call reports unknown properties as errors.
        translator.open(&name);
        let template = translator.template;
        let resource = &template.resources[&name];
        let shown = resource.properties.as_ref().map(|node| {
            let found = translator.evaluate(node);
            translator.outline(&found)
        });
        let why = "Hoist attaches only boot volumes to hosts; store data in `volumes` of the services";
        let what = format!("{name} ({})", resource.kind);
        translator
            .conversion
            .not_converted_value(here, &what, shown.as_deref(), why, &resource.place);
    }
}
