//! The XML that S3 reads and writes.

/// The text of the first element with a name; `None` also if the body is not XML.
pub fn text_of(body: &[u8], name: &str) -> Option<String> {
    // While S3 joins parts, it sends spaces.
    let document = roxmltree::Document::parse(str::from_utf8(body).ok()?.trim()).ok()?;
    let element = document.descendants().find(|node| node.tag_name().name() == name)?;
    Some(element.text().unwrap_or_default().to_owned())
}

/// The request that joins parts with these tags.
pub fn completion(tags: &[String]) -> String {
    let part = |(number, tag): (u32, &String)| {
        let tag = tag.replace('&', "&amp;").replace('<', "&lt;");
        format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>")
    };
    let parts: String = (1..).zip(tags).map(part).collect();
    format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")
}
