<?php
// Creates the tables and the user `admin`, unless they exist.
define('WP_INSTALLING', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);

// WordPress exits with code 0 if the database does not answer.
$installed = false;
register_shutdown_function(function () use (&$installed) {
    exit($installed ? 0 : 1);
});

// Replaces the function of WordPress: the image cannot send mail.
function wp_new_blog_notification() {}

require '/usr/share/wordpress/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
if (!is_blog_installed()) {
    $password = wp_slash(file_get_contents('/run/secrets/admin_password'));
    wp_install('WordPress on Hoist', 'admin', 'admin@example.org', false, '', $password);
}
$installed = is_blog_installed();
