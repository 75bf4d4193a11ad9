<?php
define('DB_HOST', 'db');
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', file_get_contents('/run/secrets/db_password'));
define('DB_CHARSET', 'utf8mb4');
define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');
// Updates come with a new image.
define('AUTOMATIC_UPDATER_DISABLED', true);

// The address of a local host is not known in advance. A public site must set SITE_URL, because
// visitors choose the Host header.
define('WP_HOME', getenv('SITE_URL') ?: 'http://' . ($_SERVER['HTTP_HOST'] ?? 'localhost'));
define('WP_SITEURL', WP_HOME);

$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
